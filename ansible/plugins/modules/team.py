#!/usr/bin/python
# SPDX-License-Identifier: Apache-2.0

from typing import Any

from ansible.module_utils.basic import AnsibleModule
from ansible_collections.curvine.cluster.plugins.module_utils.host import Failed, Host, run_module

DOCUMENTATION = '''
module: team
short_description: Give a team its directory, its quota and its key
description: Runs on a master. C(absent) revokes the key, and leaves the files.
author: The Curvine authors
options:
  name: {description: The name of the key., type: str, required: true}
  path: {description: The directory in the namespace., type: str, required: true}
  role: {description: The role of the key., type: str, default: read-write, choices: [read-only, read-write, admin]}
  owner: {description: 'USER:GROUP of a new directory.', type: str}
  quota: {description: 'The limits C(bytes) and C(files), as for C(cv quota set).', type: dict, default: {}}
  state: {description: Whether the key exists., type: str, default: present, choices: [present, absent]}
'''


def make_directory(host: Host, path: str, owner: str) -> bool:
    if host.run('cv', 'fs', 'stat', path, accept=(0, 1)):
        return False
    if not host.check_mode:
        host.run('cv', 'fs', 'mkdir', '-p', path)
    if not host.check_mode and owner:
        host.run('cv', 'fs', 'chown', owner, path)
    return True


def set_quota(host: Host, path: str, quota: dict) -> bool:
    def limits() -> list:
        return [(q['bytes_limit'], q['files_limit']) for q in host.cv('quota', 'list', path) if q['path'] == path]
    if not quota or host.check_mode:
        return False
    before = limits()
    host.cv('quota', 'set', path, *(f'--{name}={value}' for name, value in quota.items()))
    return limits() != before


def ensure(host: Host, name: str, path: str, role: str, state: str, **rest: Any) -> dict:
    path = ':/' + path.lstrip(':').strip('/')
    key = next((k for k in host.cv('auth', 'list') if k['name'] == name), None)
    if state == 'absent':
        if key and not host.check_mode:
            host.run('cv', 'auth', 'revoke', name)
        return {'changed': bool(key)}
    if key and ((key['subtree'], key['role']) != (path, role) or key['state'] not in ('valid', 'rotating')):
        raise Failed(f"the key {name} is {key['role']} for {key['subtree']} ({key['state']}): to replace it, run cv auth revoke {name}")
    changes = [make_directory(host, path, rest['owner']), set_quota(host, path, rest['quota']), not key]
    if not key and not host.check_mode:
        host.cv('auth', 'add', name, '--role', role, '--subtree', path)
    return {'changed': any(changes)}


if __name__ == '__main__':
    run_module(AnsibleModule({
        'name': {'required': True},
        'path': {'required': True},
        'role': {'default': 'read-write', 'choices': ['read-only', 'read-write', 'admin']},
        'owner': {},
        'quota': {'type': 'dict', 'default': {}},
        'state': {'default': 'present', 'choices': ['present', 'absent']},
    }, supports_check_mode=True), ensure)
