#!/usr/bin/python
# SPDX-License-Identifier: Apache-2.0

import os
import pathlib
import shutil

from ansible.module_utils.basic import AnsibleModule
from ansible_collections.curvine.cluster.plugins.module_utils.host import CLUSTER_KEY, SERVICES, USER, Failed, Host, run_module

DOCUMENTATION = '''
module: data
short_description: Format or delete the data directory of a service
description:
  - Never formats a directory that has data, and deletes only one that the service recognises as its own.
  - A journal is formatted as M(curvine.cluster.voter) planned it.
author: The Curvine authors
options:
  service: {description: Whose directory., type: str, required: true, choices: [journal, master, worker]}
  state: {description: C(absent) also stops and disables the service., type: str, default: formatted, choices: [formatted, absent]}
  cluster: {description: The id of the cluster., type: str}
  may_be_open: {description: Whether the service starts although this host has no cluster key., type: bool, default: false}
'''


def unprepared_dirs(host: Host, service: str) -> list[str]:
    """Those that are missing, or are empty and belong to another user."""
    return [path for path in host.data_dirs(service)
            if not os.path.exists(path) or (not set(os.listdir(path)) - {'lost+found'} and pathlib.Path(path).owner() != USER)]


def prepare_dirs(paths: list[str]) -> None:
    for path in paths:
        os.makedirs(path, mode=0o700, exist_ok=True)
        shutil.chown(path, USER, USER)


def open_flag(host: Host, service: str, may_be_open: bool) -> list[str]:
    """Programs of 0.7 do not know --open, and need none."""
    return ['--open'] if may_be_open and not os.path.exists(CLUSTER_KEY) and '--open' in host.run(f'cv-{service}', '--help') else []


def format_dirs(host: Host, service: str, cluster: str, may_be_open: bool) -> None:
    intent = host.intent() if service == 'journal' else {'command': ['format']}
    if not intent:
        raise Failed('this journal is neither a founder nor a new member: run curvine.cluster.site')
    prepare_dirs(unprepared_dirs(host, service))
    host.run('runuser', '-u', USER, '--', f'cv-{service}', *intent['command'], '--cluster', cluster, *open_flag(host, service, may_be_open))


def delete_dirs(host: Host, service: str) -> None:
    host.run('systemctl', 'disable', '--now', f'cv-{service}')
    for path in filter(os.path.exists, host.data_dirs(service)):  # the directory itself may be a mount point
        for entry in os.scandir(path):
            if not entry.is_dir(follow_symlinks=False):
                os.remove(entry.path)
            elif entry.name != 'lost+found':
                shutil.rmtree(entry.path)


def ensure(host: Host, service: str, state: str, cluster: str, may_be_open: bool) -> dict:
    found = host.cluster_of(service)
    if found and cluster and found != cluster:
        raise Failed(f'cv-{service} has data of cluster {found}, not of {cluster}')
    changed = bool(found) == (state == 'absent')
    added = unprepared_dirs(host, service) if found and not changed else []  # a worker formats further directories itself
    if host.check_mode:
        return {'changed': changed or bool(added)}
    prepare_dirs(added)
    if changed and found:
        delete_dirs(host, service)
    elif changed:
        format_dirs(host, service, cluster, may_be_open)
    if service == 'journal' and host.intent().get('founds'):
        host.set_intent({})  # before its first start: a founder that lost its disk must not vote again under the same id
    return {'changed': changed or bool(added)}


if __name__ == '__main__':
    run_module(AnsibleModule({
        'service': {'required': True, 'choices': SERVICES},
        'state': {'default': 'formatted', 'choices': ['formatted', 'absent']},
        'cluster': {},
        'may_be_open': {'type': 'bool', 'default': False},
    }, required_if=[('state', 'formatted', ['cluster'])], supports_check_mode=True), ensure)
