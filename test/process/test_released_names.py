# SPDX-License-Identifier: Apache-2.0
"""The compatibility policy of docs/VERSIONS.md: every public name of every release still exists.

The names of the releases are recorded in test/releases."""
import os

import pytest

from cluster import QUIPU
from releases import listed_versions
from support.public_names import KNOWN, help_text, parse_result, paths_of, public_names, start_with_peer
from support.recordings import recorded_file
from waiting import eventually


def recorded_pairs(version, file):
    return [tuple(line.split(": ", 1)) for line in recorded_file(version, file).read_text().splitlines()]


def unlisted_names(version, missing):
    """Releases up to 0.3.0 list all client options for every subcommand. One that a subcommand no longer lists must be
    parsed as before. Its variable must still be in the overview."""
    results = dict(recorded_pairs(version, "flags.txt"))
    for kind, name in missing:
        subcommand, _, word = name.partition(" ")
        if kind == "flag" and name in results and results[name] == parse_result(QUIPU, subcommand, word):
            yield kind, name
        if kind == "variable" and "--node" not in help_text(QUIPU, subcommand) and word in help_text(QUIPU):
            yield kind, name


@pytest.mark.parametrize("version", dict(listed_versions()))
def test_every_name_of_a_release_still_exists(cluster, version):
    released = set(recorded_pairs(version, "names.txt"))
    assert set(KNOWN.items()) <= released
    if os.stat("/proc/self/fd").st_size == 0:  # no release has this metric before Linux 6.2
        released.discard(("metric", "process_open_fds gauge"))
    node = start_with_peer(cluster, QUIPU)

    def has_all():
        missing = released - public_names(node, paths_of(released))
        assert sorted(missing - set(unlisted_names(version, missing))) == []
        return True
    eventually(has_all, 10, "all names exist")  # some metrics appear only after their first measurement
