# SPDX-License-Identifier: Apache-2.0
node_sources += files(
  'acceptor.c',
  'electorate.c',
  'frontier.c',
  'proposer.c',
  'turns.c',
  'vote_link.c',
  'voter.c',
  'writes.c',
)
