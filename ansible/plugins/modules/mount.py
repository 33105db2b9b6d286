#!/usr/bin/python
# SPDX-License-Identifier: Apache-2.0

import os
import pathlib
from typing import Any

from ansible.module_utils.basic import AnsibleModule
from ansible_collections.curvine.cluster.plugins.module_utils.host import Failed, Host, run_module

DOCUMENTATION = '''
module: mount
short_description: Mount a path of the namespace, now and after each boot
description: The mount is an instance of C(cv-fuse@.service). The module changes no mount that a program uses; it fails instead.
author: The Curvine authors
options:
  path: {description: The directory on this host., type: path, required: true}
  source: {description: The path in the namespace., type: str, default: /}
  key_file: {description: Another key than that of the host., type: path}
  options: {description: Options of the section C(fuse) for this mount alone., type: dict, default: {}}
  state:
    description: C(refreshed) mounts an idle mount again if it runs an old program, and replaces the daemon of a busy one.
    type: str
    default: present
    choices: [present, absent, refreshed]
'''


def quoted(text: str) -> str:
    return '"' + text.replace('\\', '\\\\').replace('"', '\\"') + '"'


def environment(source: str, options: dict, key_file: str) -> str:
    def plain(value: Any) -> Any:
        return ','.join(value) if isinstance(value, list) else str(value).lower() if isinstance(value, bool) else value
    sets = ' '.join(f'--set fuse.{name}={plain(value)}' for name, value in sorted(options.items()))
    sets += f' --set cluster.key_file={key_file}' if key_file else ''
    return f"# Ansible manages this file.\nSOURCE={quoted(':' + source.lstrip(':'))}\nOPTIONS={quoted(sets)}\n"


class Mount:
    def __init__(self, host: Host, path: str) -> None:
        name = host.run('systemd-escape', '--path', path).strip()
        self.host, self.path = host, path
        self.service, self.unit = f'fuse@{name}', f'cv-fuse@{name}.service'
        # systemd takes EnvironmentFile= for a pattern, which drops the backslashes of an escaped name.
        self.file = pathlib.Path('/etc/curvine', name.replace('\\', '') + '.mount')
        self.settings = self.file.read_text(encoding='utf-8') if self.file.exists() else ''
        self.runs = bool(host.unit(self.service)[0])
        self.enabled = os.path.lexists(f'/etc/systemd/system/curvine.target.wants/{self.unit}')

    def stop(self) -> None:
        if self.runs:
            self.host.run('umount', self.path)  # refuses while it is in use, which systemctl would not
        self.host.run('systemctl', 'stop', self.unit)

    def start(self) -> None:
        try:
            self.host.run('systemctl', 'enable', '--now', self.unit)
        except Failed as error:
            raise Failed(self.host.run('journalctl', '--unit', self.unit, '--lines=8', '--output=cat')) from error

    def make_present(self, settings: str) -> None:
        if settings != self.settings:
            self.stop()
            self.file.write_text(settings, encoding='utf-8')
        self.start()

    def make_absent(self) -> None:
        self.stop()
        self.host.run('systemctl', 'disable', self.unit)
        self.file.unlink(missing_ok=True)

    def refresh(self) -> bool:
        outdated = self.host.outdated(self.service)
        if not outdated or self.host.check_mode:
            return outdated
        try:
            self.stop()
        except Failed:
            return self.restart_daemon()
        self.start()
        return True

    def restart_daemon(self) -> bool:
        try:
            self.host.run('cv', 'mount', 'restart', self.path)
        except Failed as error:
            self.host.module.warn(f'{self.path} is in use and keeps its old cv-fuse: {error}')
            return False
        return True


def ensure(host: Host, path: str, source: str, options: dict, key_file: str, state: str) -> dict:
    mount = Mount(host, path)
    if state == 'refreshed':
        return {'changed': mount.refresh()}
    wanted = state == 'present'
    settings = environment(source, options, key_file) if wanted else ''
    changed = (mount.settings, mount.runs, mount.enabled) != (settings, wanted, wanted)
    if changed and not host.check_mode:
        if wanted:
            mount.make_present(settings)
        else:
            mount.make_absent()
    return {'changed': changed, 'diff': {'before': mount.settings, 'after': settings}}


if __name__ == '__main__':
    run_module(AnsibleModule({
        'path': {'type': 'path', 'required': True},
        'source': {'default': '/'},
        'key_file': {'type': 'path', 'no_log': False},
        'options': {'type': 'dict', 'default': {}},
        'state': {'default': 'present', 'choices': ['present', 'absent', 'refreshed']},
    }, supports_check_mode=True), ensure)
