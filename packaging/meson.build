# SPDX-License-Identifier: Apache-2.0
# What an installed quipu has beside it.
share = get_option('datadir')
install_data('completions/quipu.bash', rename: 'quipu', install_dir: share / 'bash-completion/completions')
install_data('completions/_quipu', install_dir: share / 'zsh/vendor-completions')
install_data('completions/quipu.fish', install_dir: share / 'fish/vendor_completions.d')
# monitoring/alerts.yml is a link to this file, because a chart must hold its own files.
install_data('helm/quipu/files/alerts.yml', 'monitoring/grafana-dashboard.json',
  install_dir: share / 'quipu/monitoring')
emulator = meson.get_external_property('emulator', []) # from a cross file
custom_target('man', output: 'quipu.1', command: [find_program('python3'), files('../tools/man.py'), emulator, quipu],
  capture: true, install: true, install_dir: get_option('mandir') / 'man1')
