# SPDX-License-Identifier: Apache-2.0
unit_tests = {
  'activity': { 'link': command, 'threaded': false },
  'admission': { 'link': config, 'threaded': false },
  'command': { 'link': resp, 'threaded': false },
  'credits': { 'link': command, 'threaded': false,
    'needs': declare_dependency(sources: files('../../../sim/budgets/credit_model.c',
                                               '../../../sim/budgets/plan_model.c')) },
  'feed': { 'link': command, 'threaded': true },
  'forward_log': { 'link': resp, 'threaded': false },
  'limit': { 'link': resp, 'threaded': false },
  'unsynced_reads': { 'link': resp, 'threaded': false },
}
