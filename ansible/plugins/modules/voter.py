#!/usr/bin/python
# SPDX-License-Identifier: Apache-2.0

from __future__ import annotations

from typing import Any

from ansible.module_utils.basic import AnsibleModule
from ansible_collections.curvine.cluster.plugins.module_utils.host import Failed, Host, retry, run_module

DOCUMENTATION = '''
module: voter
short_description: Make the journal of this host a voter
description:
  - C(planned) comes before the journal is formatted. It notes on the host whether the journal founds the cluster or joins it.
  - C(voting) comes after the journal has started. It adds a journal that joins, and waits until it votes.
author: The Curvine authors
options:
  state: {description: The step., type: str, required: true, choices: [planned, voting]}
  address: {description: The host and port of this journal., type: str, required: true}
  clients: {description: The host and port of the master beside it. Without it the journal only votes., type: str}
  founders: {description: The addresses of all journals of a new cluster. Empty when the cluster exists., type: list, elements: str, default: []}
  journal_only: {description: The founders without a master., type: list, elements: str, default: []}
  replaces: {description: The host or address of the dead member whose place this journal takes., type: str}
  timeout: {description: Seconds to wait for the cluster., type: int, default: 600}
'''


def founding(address: str, founders: list[str], journal_only: list[str]) -> dict:
    command = ['format', '--self', address] + (['--peers', ','.join(founders)] if len(founders) > 1 else ['--single'])
    if journal_only:
        command += ['--journal-only', ','.join(journal_only)]
    return {'founds': True, 'command': command}


def dead_member(members: list[dict], name: str) -> str:
    found = [m for m in members if name in (m['address'], m['address'].rpartition(':')[0].strip('[]'))]
    if len(found) != 1:
        raise Failed(f"{name} names no single member of {', '.join(m['address'] for m in members)}")
    if found[0]['role'] != 'silent':
        raise Failed(f'{name} still answers: stop its services before you replace it')
    return found[0]['node']


def joining(status: dict, address: str, replaces: str | None) -> dict:
    old = dead_member(status['members'], replaces) if replaces else None
    if any(m['address'] == address and m['node'] != old for m in status['members']):
        raise Failed(f'{address} is a voter, but its journal has no data. Mount its disk; if the data is lost, '
                     f"run curvine.cluster.replace_master -e curvine_dead={address.rpartition(':')[0].strip('[]')}")
    return {'replaces': old, 'command': ['join', '--incarnation', str(status['incarnation'])]}


def plan(host: Host, address: str, founders: list[str], journal_only: list[str], replaces: str | None, timeout: int, **_: Any) -> bool:
    if host.cluster_of('journal') or (host.intent().get('founds') and not founders):
        return False
    if host.check_mode and not host.installed('cv'):
        return True
    if founders:
        intent = founding(address, founders, journal_only)
    else:
        intent = joining(retry(timeout, lambda: host.cv('raft', 'status')), address, replaces)
    if not host.check_mode:
        host.set_intent(intent)
    return True


def add(host: Host, address: str, clients: str | None, timeout: int, **_: Any) -> bool:
    intent = host.intent()
    if not intent or host.check_mode:
        return bool(intent)
    verb = ['replace', intent['replaces']] if intent['replaces'] else ['add']
    kind = ['--clients', clients] if clients else [] if intent['replaces'] else ['--journal-only']
    host.cv('raft', *verb, address, *kind, '--timeout', f'{timeout}s')
    host.set_intent({})
    return True


def ensure(host: Host, state: str, **parameters: Any) -> dict:
    return {'changed': plan(host, **parameters) if state == 'planned' else add(host, **parameters)}


if __name__ == '__main__':
    run_module(AnsibleModule({
        'state': {'required': True, 'choices': ['planned', 'voting']},
        'address': {'required': True},
        'clients': {},
        'founders': {'type': 'list', 'elements': 'str', 'default': []},
        'journal_only': {'type': 'list', 'elements': 'str', 'default': []},
        'replaces': {},
        'timeout': {'type': 'int', 'default': 600},
    }, supports_check_mode=True), ensure)
