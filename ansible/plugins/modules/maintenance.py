#!/usr/bin/python
# SPDX-License-Identifier: Apache-2.0

from ansible.module_utils.basic import AnsibleModule
from ansible_collections.curvine.cluster.plugins.module_utils.host import Host, retry, run_module
from ansible_collections.curvine.cluster.plugins.module_utils import gate

DOCUMENTATION = '''
module: maintenance
short_description: Begin or end the maintenance of this host
description: It begins only when C(cv node ok-to-stop) agrees, and ends when the worker of this host is back.
author: The Curvine authors
options:
  name: {description: The host as the cluster knows it., type: str, required: true}
  duration: {description: 'Such as 1h. Empty ends the maintenance.', type: str, default: ''}
  timeout: {description: Seconds to wait., type: int, default: 600}
'''


def ensure(host: Host, name: str, duration: str, timeout: int) -> dict:
    if duration and host.check_mode:
        host.run('cv', 'node', 'ok-to-stop', name)
    elif duration:
        retry(timeout, lambda: host.run('cv', 'node', 'maintain', name, '--for', duration))
    elif not host.check_mode:
        retry(timeout, lambda: gate.check_own_worker(host))
        retry(timeout, lambda: host.run('cv', 'node', 'resume', name))
    return {'changed': True}


if __name__ == '__main__':
    run_module(AnsibleModule({
        'name': {'required': True},
        'duration': {'default': ''},
        'timeout': {'type': 'int', 'default': 600},
    }, supports_check_mode=True), ensure)
