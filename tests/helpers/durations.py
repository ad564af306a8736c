"""A plugin of pytest that stores how long each test file takes, and starts the longest files first."""

import json
from collections import defaultdict
from pathlib import Path

import pytest


def entry(test: pytest.Item) -> tuple[str, str]:
    """The target of make that runs a test, and its file, which may have tests of several targets."""
    target = next((mark for mark in ("long", "slow") if test.get_closest_marker(mark)), "test")
    return target, test.nodeid.partition("::")[0]


class Durations:
    """The seconds in a JSON file, by target and test file."""

    def __init__(self, config: pytest.Config, file: Path) -> None:
        option = config.option
        # These options run only a part of a file, whose time would be stored as that of the whole.
        selects = any(config.getoption(name, None) for name in ("keyword", "maxfail", "lf", "deselect"))
        if option.store_durations and (selects or any("::" in each for each in config.args)):
            raise pytest.UsageError("--store-durations needs whole files: leave out -k, -x, --lf, --deselect and ::")
        self.stores = option.store_durations and not hasattr(config, "workerinput")  # workers send their reports
        self.file, self.seconds = file, json.loads(file.read_text("utf-8"))
        self.reports = defaultdict(list)

    @pytest.hookimpl(trylast=True)  # after the selection by marks
    def pytest_collection_modifyitems(self, items: list[pytest.Item]) -> None:
        """A process runs whole files, so the others would wait for a long one that starts late."""
        seconds = defaultdict(float)
        for target, name in {*map(entry, items)}:
            seconds[name] += self.seconds[target].get(name, 0)
        items.sort(key=lambda test: (not test.get_closest_marker("forks"), -seconds[entry(test)[1]]))

    @pytest.hookimpl(wrapper=True)
    def pytest_runtest_makereport(self, item: pytest.Item):
        report = yield
        report.entry = entry(item)  # the process that stores sees only reports
        return report

    def pytest_runtest_logreport(self, report: pytest.TestReport) -> None:
        if not hasattr(report, "entry"):  # a worker has crashed, which ends the run in the middle of files
            self.stores = False
        elif self.stores:
            self.reports[report.entry].append(report)

    def pytest_sessionfinish(self, session: pytest.Session, exitstatus: int) -> None:
        if not self.stores or exitstatus not in (pytest.ExitCode.OK, pytest.ExitCode.TESTS_FAILED):
            return
        for (target, name), reports in self.reports.items():
            has_run = any(each.passed and each.when == "call" for each in reports)
            if has_run and not any(each.failed for each in reports):
                self.seconds[target][name] = round(sum(each.duration for each in reports))
        kept = {
            target: {name: took for name, took in files.items() if took and (session.config.rootpath / name).exists()}
            for target, files in self.seconds.items()
        }
        self.file.write_text(json.dumps(kept, indent=1, sort_keys=True) + "\n", "utf-8")
