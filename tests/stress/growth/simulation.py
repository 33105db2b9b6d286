"""The idle sites are large only because cv-crowd simulates their members. So it must send each kind of request that a real member sends."""
from collections.abc import Callable, Iterator

from runner.host import BIN, start, stop, until

from .activities import await_heartbeats, own_processes
from .cluster import Site
from .meter import Meter, operations, scrape
from .readers import mount_for_each_rank


def check_simulation(site: Site) -> Iterator[str]:
    """The site has one worker, and no clients."""
    def sent_after(begin: Callable[[], object], *awaited: str) -> set[str]:
        def sent() -> set[str]:
            return set(operations(scrape(site.master_ports[0])) - before)

        before = operations(scrape(site.master_ports[0]))
        begin()
        until(lambda: sent() >= set(awaited), 120, 0.2)
        await_heartbeats(site, 3)
        return sent()

    def start_real() -> None:
        start("worker0.log", BIN / "cv-worker", "-c", "worker0.yaml", ready="registered with")
        mount_for_each_rank(Meter(site), "full key", ":/")

    def start_simulated() -> None:
        site.simulate_workers(1)
        site.simulate_mounts(1)

    stop(site.workers[0])
    with own_processes():
        real = sent_after(start_real, "blocks_check", "mirror_take")
    for name in sorted(real - sent_after(start_simulated, "worker_heartbeat", "mirror_take")):
        yield f"real workers or mounts send {name}, and simulated ones do not"
