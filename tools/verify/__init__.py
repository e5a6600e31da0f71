# SPDX-License-Identifier: Apache-2.0
"""The test runner behind `./dev test`, `./dev verify` and `./dev mutants`. docs/internals/TESTING.md describes its use.

checkout.py prepares the private checkout and starts __main__.py there. suites.py builds the programs and selects the
jobs, which the modules named *_jobs.py define. scheduler.py runs those that store.py has no result for, and report.py
prints the progress and the verdict."""
