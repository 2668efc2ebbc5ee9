#!/usr/bin/env python3
"""Measures the guided search, which gets a faulty core and nothing else. README.md says what it must find.

It builds a copy of the last commit with planted.patch. One seed then takes about 15 minutes on two cores, plus a minute
for each safe case with the whole budget.
"""

import argparse
import json
import os
import re
import shutil
import statistics
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from pathlib import Path

HERE = Path(__file__).resolve().parent
ROOT = HERE.parents[2]
WORK = ROOT / "target/real-bugs"
TRACES = WORK / "traces"

# Number of rules that one seed may miss.
MISSED_RULES_MAX = 3
# Highest median of the steps of an example, divided by those of the gallery's shortest trace.
STEPS_RATIO_MAX = 1.3

# Rules without which a cluster is stuck only under a steady load, or with a fast clock.
BEYOND_LASTING_FAULTS = ["compaction-waits-for-transfer", "refusal-keeps-timer"]

# Each of these can happen, but only in a world or after a path that few searches try.
QUESTIONS = [
    "(a.lastTerm > b.lastTerm || a.lastTerm == b.lastTerm && a.lastIndex >= b.lastIndex)"
    " && b.committed.exists(e, !(e in a.log))",
    "a.id in a.before.voters && a.id in a.learners"
    ' && a.before.log.exists(e, e.kind == "config" && !(e in a.log)) && !a.restarted',
    "a.leader && b.follower && b.term <= a.term && a.snapshotIndex > 0 && b.lastIndex > a.snapshotIndex"
    " && b.log[a.snapshotIndex] == a.log[a.snapshotIndex] && b.log.exists(e, e.index <= a.lastIndex && e != a.log[e.index])",
    "servers.filter(s, s.leader).size() == 3 && servers.filter(s, s.lastIndex == 0).size() == 2",
]


@dataclass
class Case:
    """A disabled rule, or a change from planted.patch."""

    name: str
    is_planted: bool
    # Steps of the gallery's trace, if that ends at a guarantee.
    shortest: int = 0


def rules(has_damage):
    """Returns the rules of the gallery without which a guarantee falls, or those for which none was found to."""
    cases = []
    for path in sorted((ROOT / "counterexamples/rules").glob("*.trace")):
        text = path.read_text()
        damage = re.search(r"^damage +(.*)", text, re.M)
        if not damage and has_damage:
            cases.append(Case(path.stem, False, int(re.search(r"^found +(\d+)", text, re.M)[1])))
        elif damage and (damage[1] != "none found") == has_damage:
            cases.append(Case(path.stem, False))
    return cases


def planted(pattern):
    """Returns the changes whose line in the list of planted.patch matches the pattern."""
    listed = (HERE / "planted.patch").read_text().split("diff --git")[0]
    return [Case(line.split()[0], True) for line in listed.splitlines() if re.match(pattern, line)]


def build():
    """Builds `check` with the planted bugs, and returns its path."""
    copy = WORK / "copy"
    shutil.rmtree(copy, ignore_errors=True)
    subprocess.run(["git", "clone", "--quiet", ROOT, copy], check=True)
    subprocess.run(["git", "apply", HERE / "planted.patch"], cwd=copy, check=True)
    subprocess.run(["cargo", "build", "--quiet", "--bin", "check", "--target-dir", WORK / "target"], cwd=copy, check=True)
    return WORK / "target/debug/check"


def report_of(check, arguments, name, seed, plant=""):
    """Runs `check`, and returns its JSON report."""
    command = [check, *arguments, "--seed", str(seed), "--quiet", "-w", "json", "--dir", WORK / "runs" / f"{name}-{seed}"]
    result = subprocess.run(command, env={**os.environ, "PLANT": plant}, capture_output=True, text=True)
    if result.returncode not in (0, 3, 12):
        sys.exit(f"{name}: check exits with {result.returncode}\n{result.stderr}")
    return json.loads(result.stdout)


def require_drawn(check: Path, trace: str, plant: str) -> None:
    """Exits unless the drawing of a trace has each entry that its ending names, so that what differs is not drawn alike."""
    environment = {**os.environ, "PLANT": plant, "COLUMNS": "300"}
    text = subprocess.run([check, "replay", trace], env=environment, capture_output=True, text=True, check=True).stdout
    drawing, ending = text.rsplit("✗", 1)
    # Some traces have no drawing of the logs. In others, events come after the drawing, and may add entries.
    _, logs, after_logs = drawing.partition("\n logs  ")
    if not logs or "\n then  " in after_logs:
        return
    # A panic may name an entry that the core has refused to store.
    if "“no panic”" in ending:
        return
    entry = re.compile(r"(?<![\w@])\d+@\d+(?::(?:\{.*?\}|[\w=?]+))?")
    # An entry can be named without its content.
    drawn = {name for whole in entry.findall(drawing) for name in (whole, whole.split(":")[0])}
    if missing := set(entry.findall(ending)) - drawn - {"0@0"}:
        sys.exit(f"{trace}: the ending names {', '.join(sorted(missing))}, but the drawing does not")


def search_all(check, cases, seed, budget=100, goal="guarantees"):
    """Searches for a violation of the `goal` in each case. Each search has one thread, so its seconds are CPU seconds."""

    def search(case):
        arguments = ["run", "--random", "--property", goal, "--no-damage-search", "--threads", "1", "--budget", str(budget)]
        if not case.is_planted:
            arguments += ["--without", case.name]
        result = report_of(check, arguments, case.name, seed, case.name if case.is_planted else "")["random"]

        outcome = "none found"
        if violation := result.get("violation"):
            shutil.copy(violation["trace"], TRACES / f"{case.name}-{seed}.trace")
            outcome = f"{violation['property']}, {violation['steps']} steps"
            require_drawn(check, violation["trace"], case.name if case.is_planted else "")
        print(f"  {case.name:30} {result['seconds']:6.1f} s  {outcome}", flush=True)
        return result

    with ThreadPoolExecutor(len(os.sched_getaffinity(0))) as pool:
        return list(pool.map(search, cases))


def found(results):
    return sum("violation" in result for result in results)


def measure_rules(check, seed, _budget):
    cases = rules(has_damage=True)
    results = search_all(check, cases, seed)
    seconds = statistics.median(result["seconds"] for result in results)
    ratio = statistics.median(
        result["violation"]["steps"] / case.shortest
        for case, result in zip(cases, results)
        if case.shortest and "violation" in result
    )
    summary = f"{found(results)} of {len(cases)} found, median {seconds:.2f} s, median {ratio:.2f} times the shortest trace"
    return summary, found(results) >= len(cases) - MISSED_RULES_MAX and ratio <= STEPS_RATIO_MAX


def measure_unsafe(check, seed, _budget):
    results = search_all(check, planted(r"change-\d+ +Unsafe:"), seed)
    seconds = statistics.median(result["seconds"] for result in results)
    return f"{found(results)} of {len(results)} found, median {seconds:.2f} s", found(results) == len(results)


def measure_five_servers(check, seed, _budget):
    results = search_all(check, planted(r"change-\d+ +Unsafe, with five servers:"), seed)
    return f"{found(results)} of {len(results)} found", found(results) >= len(results) - 1


def measure_rarely_found(check, seed, _budget):
    results = search_all(check, planted(r"change-\d+ +Unsafe, rarely found:"), seed)
    return f"{found(results)} of {len(results)} found", True


def measure_stuck(check: Path, seed: int, _budget: int) -> tuple[str, bool]:
    traces = sorted((ROOT / "counterexamples/rules").glob("*.trace"))
    cases = [Case(path.stem, False) for path in traces if re.search(r"^effect +stops progress", path.read_text(), re.M)]
    cases = [case for case in cases if case.name not in BEYOND_LASTING_FAULTS] + planted(r"stuck-")
    results = search_all(check, cases, seed, goal="progress")
    return f"{found(results)} of {len(results)} found", 10 * found(results) >= 9 * len(results)


def measure_plain(check: Path, seed: int, _budget: int) -> tuple[str, bool]:
    """Runs plain `check` on the unsafe and the stuck changes. It has one thread, so its seconds are CPU seconds."""

    def first_and_damage(case: Case) -> tuple[float, float | None]:
        report = report_of(check, ["--threads", "1"], case.name, seed, case.name)
        # Without a second search, the first violation is that of a guarantee.
        damage = report["damage"] or {"ending": "guarantee broken"}
        is_shown = report["verdict"] == "VIOLATED" and damage["ending"] in ("guarantee broken", "cluster stuck")
        second = damage["search"]["seconds"] if damage.get("trace") and damage["search"] else 0
        print(f"  {case.name:30} {report['seconds']:6.1f} s + {second:5.1f} s  {damage['ending']}", flush=True)
        return report["seconds"], report["seconds"] + second if is_shown else None

    cases = planted(r"change-\d+ +Unsafe(?!, rarely found)|stuck-")
    with ThreadPoolExecutor(len(os.sched_getaffinity(0))) as pool:
        firsts, damages = zip(*pool.map(first_and_damage, cases))
    shown = [seconds for seconds in damages if seconds is not None]
    medians = f"median {statistics.median(firsts):.2f} s to the first violation, and {statistics.median(shown):.2f} s to the damage"
    return f"{len(shown)} of {len(cases)} shown, {medians}", len(shown) >= len(cases) - 1


def measure_questions(check, seed, _budget):
    answered = 0
    for number, question in enumerate(QUESTIONS, 1):
        report = report_of(check, ["ask", question], f"question-{number}", seed)
        print(f"  question {number}: {report['answer']}, {report.get('steps', 0)} steps", flush=True)
        answered += report["answer"] == "yes"
    return f"{answered} of {len(QUESTIONS)} answered", answered == len(QUESTIONS)


def measure_safe(check, seed, budget):
    results = search_all(check, planted(r"change-\d+ +Safe:|variant-"), seed, budget)
    return f"a guarantee fails in {found(results)} of {len(results)}", found(results) == 0


def measure_other_rules(check, seed, budget):
    results = search_all(check, rules(has_damage=False), seed, budget)
    return f"a guarantee fails in {found(results)} of {len(results)}", found(results) == 0


GROUPS = {
    "rules": measure_rules,
    "unsafe": measure_unsafe,
    "five-servers": measure_five_servers,
    "rarely-found": measure_rarely_found,
    "stuck": measure_stuck,
    "plain": measure_plain,
    "questions": measure_questions,
    "safe": measure_safe,
    "other-rules": measure_other_rules,
}


def are_harmless():
    """Returns whether the steps of all counterexamples violate no guarantee on the unchanged core."""
    test = ["cargo", "test", "--quiet", "--workspace", "--test", "guided-tests", "--", "--ignored", "saved_steps_are_harmless"]
    result = subprocess.run(test, cwd=ROOT, env={**os.environ, "RAFTLAB_TRACES": str(TRACES)}, capture_output=True, text=True)
    if result.returncode != 0:
        print(result.stdout, result.stderr)
    return result.returncode == 0


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("groups", nargs="*", metavar="GROUP", help=f"any of {', '.join(GROUPS)} (default: all)")
    parser.add_argument("--seed", type=int, action="append", help="can be repeated (default: 0)")
    parser.add_argument("--safe-budget", type=int, default=100, metavar="PERCENT", help="budget of safe and other-rules")
    parser.add_argument("--check", type=Path, help="a build of check with planted.patch, to use instead of a new one")
    args = parser.parse_args()
    if unknown := set(args.groups) - set(GROUPS):
        parser.error(f"unknown group {unknown.pop()}: choose among {', '.join(GROUPS)}")

    check = args.check or build()
    shutil.rmtree(TRACES, ignore_errors=True)
    TRACES.mkdir(parents=True)

    rows = []
    for seed in args.seed or [0]:
        for group in args.groups or GROUPS:
            print(f"{group}, seed {seed}", flush=True)
            summary, has_passed = GROUPS[group](check, seed, args.safe_budget)
            rows.append((f"{group}, seed {seed}: {summary}", has_passed))
    # Some groups save no trace.
    if any(TRACES.iterdir()):
        rows.append(("the steps of all counterexamples are harmless on the unchanged core", are_harmless()))

    for text, has_passed in rows:
        print("✔" if has_passed else "✗", text)
    sys.exit(0 if all(has_passed for _, has_passed in rows) else 1)


if __name__ == "__main__":
    main()
