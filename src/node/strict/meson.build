# SPDX-License-Identifier: Apache-2.0
node_sources += files(
  'acceptor.c',
  'announcer.c',
  'configuration.c',
  'electorate.c',
  'founding.c',
  'frontier.c',
  'proposer.c',
  'reconfiguration.c',
  'strict_status.c',
  'turns.c',
  'vote_link.c',
  'vote_quorum.c',
  'voter.c',
  'voters_record.c',
  'writes.c',
)
