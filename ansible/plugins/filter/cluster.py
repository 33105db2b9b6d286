# SPDX-License-Identifier: Apache-2.0
"""Decisions that the controller makes for the roles: which cluster this is, and which package files to install."""

import glob
import os
import uuid

from ansible.errors import AnsibleFilterError


def plan(looks: dict, voters: list[str]) -> dict:
    """The cluster's id, and whether this run founds it. looks: host_info by host, None for a host that nobody asked.

    A run founds a cluster only when it has seen every voter, and no host that it has seen has data of one.
    """
    owners: dict[str, list[str]] = {}
    for host, look in looks.items():
        for service, cluster in (look or {}).get('clusters', {}).items():
            owners.setdefault(cluster, []).append(f'{service} on {host}')
    if len(owners) > 1:
        raise AnsibleFilterError('the hosts have data of different clusters: ' + '; '.join(f"{c}: {', '.join(o)}" for c, o in owners.items()))
    unseen = [host for host in voters if 'clusters' not in (looks.get(host) or {})]
    if any('journal' in looks[host]['clusters'] for host in voters if host not in unseen):
        return {'id': next(iter(owners)), 'founds': False}
    if unseen:
        raise AnsibleFilterError(f"cannot tell whether the cluster exists without {', '.join(unseen)}: add a master to --limit, or make it reachable")
    if owners:
        raise AnsibleFilterError(f'no journal has data, but hosts have data of cluster {next(iter(owners))}: '
                                 'mount the disks of the journals, restore a backup, or run curvine.cluster.purge')
    return {'id': str(uuid.uuid4()), 'founds': True}


def with_port(host: str, port: int) -> str:
    """An IPv6 address gets brackets."""
    return f'[{host}]:{port}' if ':' in host else f'{host}:{port}'


def addresses(hosts: list[str], hostvars: dict, port: int) -> list[str]:
    """Sorted, so that the order of the inventory changes no configuration."""
    return sorted(with_port(hostvars[host].get('curvine_address', host), port) for host in hosts)


def package_file(name: str, directory: str, manager: str) -> str:
    """The one file of a package in a directory of the controller."""
    pattern = f'{name}_*.deb' if manager == 'apt' else f'{name}-[0-9]*.rpm'
    files = glob.glob(os.path.join(glob.escape(os.path.abspath(os.path.expanduser(directory))), pattern))
    if len(files) != 1:
        raise AnsibleFilterError(f'curvine_package_dir: expected one {pattern} in {directory}, found {len(files)}')
    return files[0]


class FilterModule:
    def filters(self) -> dict:
        return {'plan': plan, 'addresses': addresses, 'with_port': with_port, 'package_file': package_file}
