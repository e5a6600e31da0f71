# SPDX-License-Identifier: Apache-2.0
node_sources += files(
  'electorate.c',
  'frontier.c',
  'turns.c',
  'vote_link.c',
  'voter.c',
)
