# SPDX-License-Identifier: Apache-2.0
"""The model of expiry by generations. ../lifetime.py runs it."""
