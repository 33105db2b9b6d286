# SPDX-License-Identifier: Apache-2.0
"""What the modules share: Curvine's programs, configuration and services on the managed host."""

from __future__ import annotations

import json
import os
import re
import time
from typing import Any, Callable

CONFIG = '/etc/curvine/curvine.yaml'
CLUSTER_KEY = '/etc/curvine/cluster.key'
# What this host's journal is about to do: found the cluster, or join it. It lets a later run finish what an interrupted one began.
INTENT = '/etc/curvine/ansible-intent.json'
SERVICES = ('journal', 'master', 'worker')  # in the order in which they start
USER = 'curvine'
OLDEST_VERSION = (0, 7)
OK, DEGRADED = 0, 3  # exit statuses of cv
NOT_FORMATTED = 4  # exit status of "cv-SERVICE whose"


class Failed(Exception):
    """The task fails with this message."""


class Host:
    def __init__(self, module: Any) -> None:
        self.module = module
        self.check_mode = module.check_mode

    def installed(self, program: str) -> bool:
        return self.module.get_bin_path(program) is not None

    def run(self, *argv: str, accept: tuple[int, ...] = (OK,), stdin: str | None = None) -> str:
        status, out, err = self.module.run_command(list(argv), data=stdin, cwd='/', expand_user_and_vars=False)
        if status not in accept:
            raise Failed(f"{' '.join(argv)}: {(err or out).strip()}")
        return out

    def cv(self, *argv: str, **how: Any) -> Any:
        """The result of a command of cv. A degraded cluster is no error here."""
        return json.loads(self.run('cv', *argv, '--json', accept=(OK, DEGRADED), **how) or 'null')

    def data_dirs(self, service: str) -> list[str]:
        if service != 'worker':
            return [self.option(f'{service}.dir')]
        return [re.sub(r'^\[[^]]*\]', '', entry) for entry in self.option('worker.dirs')]

    def option(self, key: str) -> Any:
        return self.cv('config', 'show', key)[0]['value']

    def cluster_of(self, service: str) -> str | None:
        """The id of the cluster whose data the service has; None when it has no data."""
        if not self.installed(f'cv-{service}'):
            return None
        return self.run(f'cv-{service}', 'whose', accept=(OK, NOT_FORMATTED)).strip() or None

    def unit(self, service: str) -> tuple[int, float]:
        """(pid, seconds since its start) of a service; pid 0 when it does not run."""
        shown = self.run('systemctl', 'show', '--property=MainPID,ExecMainStartTimestampMonotonic', f'cv-{service}')
        values = dict(line.split('=') for line in shown.split())
        return int(values['MainPID']), time.monotonic() - int(values['ExecMainStartTimestampMonotonic']) / 1e6

    def outdated(self, service: str) -> bool:
        """Whether the service runs with another program or configuration than the host has now."""
        pid, age = self.unit(service)
        if not pid:
            return False
        files = (CONFIG, f'/etc/systemd/system/cv-{service}.service.d/ansible.conf')
        edited = any(os.path.exists(name) and os.stat(name).st_mtime > time.time() - age for name in files)
        return edited or os.readlink(f'/proc/{pid}/exe').endswith(' (deleted)')

    def is_too_old(self, program: str) -> bool:
        """Whether a daemon is of a version before 0.7, beside which today's daemons do not work."""
        version = re.search(r' (\d+)\.(\d+)', self.run(program, '--version'))
        return version is not None and (int(version[1]), int(version[2])) < OLDEST_VERSION

    def intent(self) -> dict:
        try:
            with open(INTENT, encoding='utf-8') as file:
                return json.load(file)
        except FileNotFoundError:
            return {}

    def set_intent(self, intent: dict) -> None:
        """Durably; an empty one removes the file."""
        if intent:
            with open(INTENT + '.new', 'w', encoding='utf-8') as file:
                json.dump(intent, file)
                file.flush()
                os.fsync(file.fileno())
            os.rename(INTENT + '.new', INTENT)
        elif os.path.exists(INTENT):
            os.remove(INTENT)
        self.run('sync', os.path.dirname(INTENT))


def retry(seconds: int, attempt: Callable[[], Any]) -> Any:
    """Call attempt() until it raises no Failed, or the time is up."""
    deadline = time.monotonic() + seconds
    while True:
        try:
            return attempt()
        except Failed:
            if time.monotonic() >= deadline:
                raise
        time.sleep(1)


def run_module(module: Any, work: Callable[..., dict]) -> None:
    """work(host, **parameters) returns the task's result."""
    try:
        module.exit_json(**work(Host(module), **module.params))
    except (Failed, OSError) as error:
        module.fail_json(msg=str(error))
