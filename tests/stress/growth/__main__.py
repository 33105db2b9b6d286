import os
import re
import sys
from collections.abc import Iterable, Sequence

from runner.host import scope, setting, words

from .activities import ACTIVITIES, Activity, failover
from .cluster import Site, Size
from .judge import check_growth, check_limits
from .meter import Cost, Meter
from .simulation import check_simulation

Costs = dict[tuple[str, str, int], Cost]  # by the name of the activity, the key and the step
SAMPLES = setting("SAMPLES", 1000)
failures: list[str] = []


def note(subject: str, findings: Iterable[str]) -> None:
    for finding in findings:
        failures.append(f"{subject}: {finding}")
        print("FAILED", failures[-1], flush=True)


def measure(activities: Sequence[Activity], dimensions: Sequence[str], small: Costs) -> Costs:
    """Builds a site that is tenfold in these dimensions, and judges its activities."""
    size, costs = Size(), {}
    size = size._replace(**{dimension: 10 * getattr(size, dimension) for dimension in dimensions})
    with scope(os.environ["CV_TMP"]):
        meter = Meter(Site(size, SAMPLES, masters=3 if any(row.steps is failover for row in activities) else 1))
        for activity in activities:
            for key in activity.keys:
                for step, cost in enumerate(activity.steps(meter, key)):
                    costs[activity.name, key, step] = cost
                    subject = ", ".join(filter(None, [activity.name, activity.step_names[step], key, *(f"10 x {name}" for name in dimensions)]))
                    if os.environ.get("V"):
                        print(subject, f"{cost.seconds:.1f} s", cost.counts, dict(cost.operations), sep="\n    ", flush=True)
                    note(subject, check_limits(activity, step, size, SAMPLES, cost))
                    if small:
                        note(subject, check_growth(activity, step, dimensions, size, SAMPLES, small[activity.name, key, step], cost))
    return costs


os.environ |= {"AWS_EC2_METADATA_DISABLED": "true", "AWS_SHARED_CREDENTIALS_FILE": os.devnull, "AWS_CONFIG_FILE": os.devnull}
is_quick = "--quick" in sys.argv
if "--simulation" in sys.argv:
    with scope(os.environ["CV_TMP"]):
        note("cv-crowd", check_simulation(Site(Size(clients=0, ranks=1), samples=0, masters=1)))
else:
    chosen = [row for row in ACTIVITIES if (row.is_quick or not is_quick) and re.search(os.environ.get("ONLY", ""), row.name)]
    small_costs = measure(chosen, [], {})
    names = words("DIMENSIONS", "names files workers ranks" if is_quick else " ".join(Size._fields))
    for group in [names] if is_quick else ([name] for name in names):
        measure(chosen, group, small_costs)
sys.exit(f"{len(failures)} checks have failed" if failures else 0)
