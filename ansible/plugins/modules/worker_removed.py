#!/usr/bin/python
# SPDX-License-Identifier: Apache-2.0

from ansible.module_utils.basic import AnsibleModule
from ansible_collections.curvine.cluster.plugins.module_utils.host import Failed, Host, retry, run_module
from ansible_collections.curvine.cluster.plugins.module_utils import gate

DOCUMENTATION = '''
module: worker_removed
short_description: Move the written data off a worker and take it out of the cluster
description: Runs C(cv node remove). The data passes through the host that the module runs on.
author: The Curvine authors
options:
  address: {description: The host and port of the worker., type: str, required: true}
  lose_data: {description: Give up the written data of a worker that is down., type: bool, default: false}
  replaced:
    description: Its host was replaced. Remove only workers that are down; a new one at the address stays.
    type: bool
    default: false
  reinstalled: {description: 'With I(replaced), only if a new worker runs at the address.', type: bool, default: false}
  own: {description: The worker is the one of this host., type: bool, default: false}
  wait: {description: Seconds to wait for files that are open for writing., type: int, default: 600}
'''

RETURN = '''
workers: {description: What C(cv node remove) said of each worker at the address., type: list, returned: success}
'''


def remove_one(host: Host, node: dict, lose_data: bool, wait: int) -> dict:
    force = ['--force'] if lose_data and node['state'] in ('down', 'out') else []
    return host.cv('node', 'remove', node['node'], '--wait', f'{wait}s', *force, *(['--dry-run'] if host.check_mode else []))


def workers_at(host: Host, address: str, needs_leader: bool = True) -> list[dict]:
    nodes = host.cv('node', 'list')
    if needs_leader and not any(n['role'] == 'master' and n['state'] == 'leading' for n in nodes):
        raise Failed('no master leads, so nobody knows what the worker keeps: cv cluster status')
    return [n for n in nodes if n['role'] == 'worker' and n['address'] == address]


def dead_workers_at(host: Host, address: str, own: bool, reinstalled: bool) -> list[dict]:
    """A worker whose disk survived looks dead until it has registered; a new leader takes a dead one for up at first."""
    if own:
        gate.check_own_worker(host)
    found = workers_at(host, address, needs_leader=not reinstalled)
    if reinstalled and (len(found) < 2 or all(n['state'] in ('down', 'out') for n in found)):
        return []
    if reinstalled and sum(n['state'] == 'up' for n in found) > 1:
        raise Failed(f'the leader does not know yet which worker runs at {address}')
    if any(n['state'] == 'up' and n['up'] is None for n in found):
        raise Failed(f'the leader does not know yet whether the worker {address} runs')
    return [n for n in found if n['state'] in ('down', 'out')]


def remove_dead(host: Host, node: dict, lose_data: bool, wait: int) -> dict:
    try:
        return remove_one(host, node, lose_data, wait)
    except Failed as error:
        if '--force' not in str(error) or lose_data:
            raise
        raise Failed(f"the dead worker {node['address']} has the only copy of written data (cv fsck --quick names the files). "
                     'Bring its disk back, or give that data up: run this again with -e curvine_lose_data=true') from error


def remove(host: Host, address: str, lose_data: bool, replaced: bool, reinstalled: bool, own: bool, wait: int) -> dict:
    if replaced:
        dead = retry(wait, lambda: dead_workers_at(host, address, own, reinstalled))
        return {'changed': bool(dead), 'workers': [remove_dead(host, node, lose_data, wait) for node in dead]}
    found = workers_at(host, address)
    if not found and own and host.cluster_of('worker'):
        raise Failed(f'the cluster has no worker {address}, but this host has the data of one. If cv node list shows it under another '
                     'address, correct the inventory. If it was removed before, purge the package curvine-worker by hand')
    return {'changed': bool(found), 'workers': [remove_one(host, node, lose_data, wait) for node in found]}


if __name__ == '__main__':
    run_module(AnsibleModule({
        'address': {'required': True},
        'lose_data': {'type': 'bool', 'default': False},
        'replaced': {'type': 'bool', 'default': False},
        'reinstalled': {'type': 'bool', 'default': False},
        'own': {'type': 'bool', 'default': False},
        'wait': {'type': 'int', 'default': 600},
    }, supports_check_mode=True), remove)
