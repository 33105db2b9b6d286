#!/usr/bin/python
# SPDX-License-Identifier: Apache-2.0

import json
import posixpath
from typing import Any

from ansible.module_utils.basic import AnsibleModule
from ansible_collections.curvine.cluster.plugins.module_utils.host import Failed, Host, retry, run_module

DOCUMENTATION = '''
module: bucket
short_description: Attach a bucket to a path of the namespace
description:
  - New keys and parameters apply while the bucket is in use. The master tries them at the store first.
  - Secrets reach C(cv) through a pipe, never through a command line.
author: The Curvine authors
options:
  path: {description: Such as C(/data)., type: str, required: true}
  uri: {description: Such as C(s3://bucket/prefix). None with mode C(scratch)., type: str}
  mode:
    description: As for C(cv mount). C(cache) attaches read-only, and accepts an attachment that is C(rw).
    type: str
    default: cache
    choices: [read-only, rw, fs, scratch, cache]
  params: {description: Parameters as for C(cv mount). An empty value restores the default., type: dict, default: {}}
  secrets: {description: Parameters that no log may show., type: dict, default: {}}
  flags: {description: More options for C(cv mount). They apply only when the bucket is attached., type: list, elements: str, default: []}
  freeze: {description: C(true) freezes it as C(cv freeze) does. A digest demands that set. C(false) thaws it., type: raw}
  state: {description: C(absent) fails while data exists only in the cache., type: str, default: present, choices: [present, absent]}
  timeout: {description: Seconds to wait for a leader., type: int, default: 600}
'''

FROM_STDIN = ('--param-file', '/dev/stdin')


def param_line(name: str, value: Any) -> str:
    if name == 'credentials_json':  # Ansible may have parsed the file
        value = json.dumps(value) if isinstance(value, dict) else ''.join(str(value or '').splitlines())
    text = str(value).lower() if isinstance(value, bool) else '' if value is None else str(value).rstrip('\r\n')
    quote = "'" if '"' in text else '"'
    if quote in text or '\n' in text or '\r' in text:
        raise Failed(f'the parameter {name} has a line break, or both kinds of quotes')
    return f'{name}={quote}{text}{quote}\n'


def attach(host: Host, path: str, uri: str, mode: str, lines: str, flags: list[str]) -> None:
    host.run('cv', 'fs', 'mkdir', '-p', ':' + posixpath.dirname(path[1:]))
    host.cv('mount', *([uri] if uri else []), path, '--mode', mode, *flags, *(FROM_STDIN if lines else ()), stdin=lines)


def has_mode(shown: str, mode: str) -> bool:
    """The JSON of cv mount calls mode rw just "cache"."""
    return shown == 'cache' if mode == 'rw' else mode in shown.split(', ')


def update(host: Host, found: dict, uri: str, mode: str, lines: str) -> bool:
    if found['where'].rstrip('/') != (uri or '-').rstrip('/') or not has_mode(found['mode'], mode):
        raise Failed(f"{found['path']} is {found['where']} in mode {found['mode']}: detach it first, with state: absent")
    if not lines:
        return False
    result = host.cv('mount', 'update', found['path'], *FROM_STDIN, *(['--check'] if host.check_mode else []), stdin=lines)
    return result['changed']


def set_freeze(host: Host, path: str, mode_shown: str, freeze: Any) -> dict:
    wish = str(freeze).lower()
    words = mode_shown.split(', ')
    if wish == 'false':
        changed = 'frozen' in words or 'freezing' in words
        if changed and not host.check_mode:
            host.cv('thaw', path)
        return {'changed': changed}
    if host.check_mode and 'frozen' not in words:
        return {'changed': True}
    result = host.cv('freeze', path, *([] if wish == 'true' else ['--digest', wish]))
    return {name: result[name] for name in ('changed', 'digest', 'files', 'bytes', 'versions')}


def ensure(host: Host, path: str, uri: str, mode: str, params: dict, secrets: dict, flags: list[str], freeze: Any, state: str,
           timeout: int) -> dict:
    path = ':' + posixpath.normpath(path.lstrip(':'))
    lines = ''.join(param_line(*item) for item in {**params, **secrets}.items())
    found = next((m for m in retry(timeout, lambda: host.cv('mount')) if m['kind'] == 'attached' and m['path'] == path), None)
    if state == 'absent':
        if found and not host.check_mode:
            host.run('cv', 'umount', '--yes', path)
        return {'changed': bool(found)}
    changed = not found or update(host, found, uri, mode, lines)
    if not found and not host.check_mode:
        attach(host, path, uri, mode, lines, flags)
    result = {} if freeze is None else set_freeze(host, path, found['mode'] if found else mode, freeze)
    return {**result, 'changed': changed or result.get('changed', False)}


if __name__ == '__main__':
    run_module(AnsibleModule({
        'path': {'required': True},
        'uri': {},
        'mode': {'default': 'cache', 'choices': ['read-only', 'rw', 'fs', 'scratch', 'cache']},
        'params': {'type': 'dict', 'default': {}},
        'secrets': {'type': 'dict', 'default': {}, 'no_log': True},
        'flags': {'type': 'list', 'elements': 'str', 'default': []},
        'freeze': {'type': 'raw'},
        'state': {'default': 'present', 'choices': ['present', 'absent']},
        'timeout': {'type': 'int', 'default': 600},
    }, supports_check_mode=True), ensure)
