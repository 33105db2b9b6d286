#!/usr/bin/python
# SPDX-License-Identifier: Apache-2.0

import os

from ansible.module_utils.basic import AnsibleModule
from ansible_collections.curvine.cluster.plugins.module_utils.host import CLUSTER_KEY, SERVICES, Host, run_module

DOCUMENTATION = '''
module: host_info
short_description: Say what a host has of Curvine
description: Works before anything is installed, and while the cluster is down.
author: The Curvine authors
'''

RETURN = '''
packages: {description: 'What is installed, of client, gateway, journal, master and worker.', type: list, returned: success}
clusters: {description: The cluster id of each service that has data., type: dict, returned: success}
has_cluster_key: {description: Whether the host has the file., type: bool, returned: success}
has_old_packages: {description: 'Whether a journal, master or worker before 0.7 is installed.', type: bool, returned: success}
runs_old_daemons: {description: Whether one runs., type: bool, returned: success}
intent: {description: What an interrupted run left for the journal to do., type: dict, returned: success}
'''


def look(host: Host) -> dict:
    programs = {'client': 'cv', 'gateway': 'cv-gateway', **{service: f'cv-{service}' for service in SERVICES}}
    clusters = {service: host.cluster_of(service) for service in SERVICES}
    installed = [service for service in SERVICES if host.installed(f'cv-{service}')]
    pids = [host.unit(service)[0] for service in installed]
    return {
        'packages': [name for name, program in programs.items() if host.installed(program)],
        'clusters': {service: cluster for service, cluster in clusters.items() if cluster},
        'has_old_packages': any(host.is_too_old(f'cv-{service}') for service in installed),
        'runs_old_daemons': any(host.is_too_old(f'/proc/{pid}/exe') for pid in pids if pid),
        'intent': host.intent(),
        'has_cluster_key': os.path.exists(CLUSTER_KEY),
    }


if __name__ == '__main__':
    run_module(AnsibleModule({}, supports_check_mode=True), look)
