"""What runs stages is chosen above the engines themselves: no module of the flows needs one that needs it."""

from graphlib import TopologicalSorter

from helpers.imports import imports, module_of, python_files


def test_flows_and_tasks_import_each_other_in_no_circle():
    modules = {module_of(path): path for path in python_files("flows", "tasks")}
    needs = {
        name: {module for found in imports(path) for module in (found, found.rpartition(".")[0]) if module in modules}
        for name, path in modules.items()
    }
    needs["flows.benchmark"].remove("flows.benchmark")  # a program that loads its second half when it needs it
    assert "tasks.engine" in needs["tasks.slurm"]
    assert [*TopologicalSorter(needs).static_order()]  # raises CycleError
