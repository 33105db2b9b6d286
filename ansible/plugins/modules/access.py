#!/usr/bin/python
# SPDX-License-Identifier: Apache-2.0

import os

from ansible.module_utils.basic import AnsibleModule
from ansible_collections.curvine.cluster.plugins.module_utils.host import CLUSTER_KEY, Failed, Host, retry, run_module

DOCUMENTATION = '''
module: access
short_description: Make the keys of a cluster, and close or open it
description:
  - Runs on a master. Its result holds a secret, so give the task C(no_log) unless I(step=mode).
  - A cluster without a cluster key gets none, unless this run founds it or I(mode) asks for one.
author: The Curvine authors
options:
  step: {description: 'What to see to; the last two need a leader.', type: str, required: true, choices: [cluster_key, client_key, mode]}
  mode: {description: 'Empty: closed if this run founds the cluster, else as it is.', type: str, default: '', choices: ['', open, closed, tls]}
  founds: {description: Whether this run founds the cluster., type: bool, default: false}
  timeout: {description: Seconds to wait for a leader and for clients., type: int, default: 600}
'''

RETURN = '''
content: {description: 'What the key file must hold; empty: there is none.', type: str, returned: success}
'''

CLIENTS = 'ansible-clients'
KEYS_LEVEL = 7
UNKNOWN_COMMAND = 2  # exit status of cv


def knows_keys(host: Host) -> bool:
    return host.installed('cv') and 'auth init' in host.run('cv', 'help', 'auth', accept=(0, UNKNOWN_COMMAND))


def cluster_key(host: Host, mode: str, founds: bool) -> dict:
    wanted = mode in ('closed', 'tls') or (founds and not mode and knows_keys(host))
    changed = wanted and not os.path.exists(CLUSTER_KEY)
    if changed and not host.check_mode:
        host.run('cv', 'auth', 'init', *([f"--{mode or 'closed'}"] if founds else []))
    if not os.path.exists(CLUSTER_KEY):
        return {'changed': changed, 'content': ''}
    with open(CLUSTER_KEY, encoding='ascii') as file:
        return {'changed': changed, 'content': file.read()}


def level_is_too_low(host: Host) -> bool:
    return host.installed('cv') and (host.cv('cluster', 'status').get('feature_level') or KEYS_LEVEL) < KEYS_LEVEL


def client_key(host: Host) -> dict:
    if not os.path.exists(CLUSTER_KEY) or level_is_too_low(host):
        return {'changed': False, 'content': ''}
    there = any(key['name'] == CLIENTS for key in host.cv('auth', 'list'))
    if host.check_mode and not there:
        return {'changed': True, 'content': ''}
    return {'changed': not there, 'content': host.cv('auth', 'show' if there else 'add', CLIENTS)['key'] + '\n'}


def set_mode(host: Host, mode: str) -> dict:
    changed = bool(mode) and host.installed('cv') and host.cv('cluster', 'status').get('access', 'open') != mode
    changed = changed or (mode == 'open' and host.installed('cv') and any(p['code'] == 'OPEN_TO_NETWORK' for p in host.cv('health')))
    if changed and not host.check_mode:
        host.cv('auth', *{'open': ['open'], 'closed': ['close', '--no-tls'], 'tls': ['close', '--tls']}[mode])
    return {'changed': changed, 'content': ''}


def ensure(host: Host, step: str, mode: str, founds: bool, timeout: int) -> dict:
    if step == 'cluster_key':
        return cluster_key(host, mode, founds)
    seconds = 0 if host.check_mode else timeout
    try:
        if step == 'mode' and mode in ('closed', 'tls') and retry(seconds, lambda: level_is_too_low(host)):
            raise Failed(f'curvine_access: {mode} needs a finished upgrade: run cv upgrade finish, then this playbook again')
        return retry(seconds, lambda: client_key(host) if step == 'client_key' else set_mode(host, mode))
    except Failed:
        if not host.check_mode:
            raise
        return {'changed': True, 'content': ''}  # the cluster does not run yet


if __name__ == '__main__':
    run_module(AnsibleModule({
        'step': {'required': True, 'choices': ['cluster_key', 'client_key', 'mode']},
        'mode': {'default': '', 'choices': ['', 'open', 'closed', 'tls']},
        'founds': {'type': 'bool', 'default': False},
        'timeout': {'type': 'int', 'default': 600},
    }, supports_check_mode=True), ensure)
