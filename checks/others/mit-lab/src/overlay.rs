//! The files that the build sees differently from what is on disk.
//!
//! Go's flag `-overlay` replaces and adds files for one build. We add our own, and make small edits to copies of the
//! user's. No edit adds a line, so compiler errors and stacks name the right ones.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use fs_err as fs;
use raftlab_common::Failure;
use regex::Regex;

use crate::checkout::{Checkout, go_files, is_tester};
use crate::loops;

/// A change at an anchor, which is a text that occurs exactly once in its file.
#[derive(Clone, Copy)]
enum Edit {
    Before(&'static str, &'static str),
    After(&'static str, &'static str),
    Replace(&'static str, &'static str),
    /// Inserts statements into the function whose declaration starts with the anchor.
    Begin(&'static str, &'static str),
}

use Edit::{After, Before, Begin, Replace};

/// Edits of Go's library. The functions whose names start with `lab` are in `go/runtime/raftlab.go`.
#[rustfmt::skip]
const EDITS: &[(&str, Edit)] = &[
    // There is one thread, and nothing interrupts it.
    ("runtime/proc.go", Replace("const haveSysmon = GOARCH != \"wasm\"", "const haveSysmon = false")),
    ("runtime/proc.go", Begin("func dolockOSThread(", "return;")),
    ("runtime/debug.go", Begin("func GOMAXPROCS(", "n = 0;")),
    ("os/signal/signal.go", Begin("func Notify(", "return;")),
    // The seed chooses the next goroutine.
    ("runtime/runtime2.go", After("\tvalgrindStackID uintptr", "; labIsScheduled bool; labInstance uint16; labPolls uint32")),
    ("runtime/proc.go", After("\tgoenvs()", "; labInit()")),
    ("runtime/proc.go", After("newg.runningCleanups.Store(false)", "; labAdopt(newg, callergp)")),
    ("runtime/proc.go", Begin("func runqput(", "if labEnqueue(gp) { return };")),
    ("runtime/proc.go", Begin("func globrunqput(", "if labEnqueue(gp) { return };")),
    ("runtime/proc.go", Before("if netpollinited() && netpollAnyWaiters() && sched.lastpoll.Load() != 0 && sched.pollingNet", "if gp := labNext(pp); gp != nil { return gp, false, false };")),
    ("runtime/time.go", After("\twhen := now + ns", " + labOversleep(ns)")),
    ("sync/mutex.go", After("\npackage sync", "; import \"internal/runtime/sys\"")),
    ("sync/mutex.go", Begin("func (m *Mutex) Lock(", "labBeforeLock(sys.GetCallerPC());")),
    ("sync/rwmutex.go", After("\npackage sync", "; import \"internal/runtime/sys\"")),
    ("sync/rwmutex.go", Begin("func (rw *RWMutex) Lock(", "labBeforeLock(sys.GetCallerPC());")),
    ("sync/rwmutex.go", Begin("func (rw *RWMutex) RLock(", "labBeforeLock(sys.GetCallerPC());")),
    // The seed makes all other choices: hashes, the order of maps and of select, and random numbers.
    ("runtime/rand.go", Before("globalRand.state.Init(*seed)", "clear(seed[:]);")),
    ("runtime/rand.go", Begin("func rand(", "return labMix(lab.seed + lab.steps);")),
    ("runtime/select.go", Replace("cheaprandn(uint32(norder + 1))", "lab.scheduling.below(int64(norder + 1))")),
    ("math/rand/rand.go", Replace("runtime_rand runtime.rand", "runtime_rand runtime.labRandom")),
    ("math/rand/v2/rand.go", Replace("runtime_rand runtime.rand", "runtime_rand runtime.labRandom")),
    ("crypto/rand/rand.go", Replace("var Reader io.Reader = rand.Reader", "var Reader io.Reader = labReader{}")),
    // No process has this id, so a solution cannot hit another one with it.
    ("os/exec.go", Begin("func Getpid(", "return 5_000_000;")),
    // Garbage is collected only when the scheduler says so, and nothing else runs meanwhile.
    ("runtime/mgc.go", Begin("func GC(", "lab.collector.set(getg()); defer func() { lab.collector = 0 }();")),
    ("runtime/mgc.go", Replace("go bgscavenge(c)", "c <- 1")),
    ("sync/pool.go", Begin("func poolCleanup(", "return;")),
    ("runtime/mheap.go", Begin("func (h *mheap) grow(", "labBeforeGrowth(npage);")),
    // A run is so short that page faults would be much of its cost.
    ("runtime/mem_linux.go", Before("\tif debug.disablethp != 0 {\n\t\tsysNoHugePageOS(v, n)", "sysHugePageOS(v, n);")),
    // Time passes in a busy loop. A loop that cannot be interrupted ends the run.
    ("runtime/proc.go", Begin("func gopark(", "labBlock(reason);")),
    ("runtime/proc.go", Begin("func Gosched(", "lab.poll();")),
    ("runtime/select.go", Begin("func selectgo(", "labPoll();")),
    ("runtime/chan.go", Begin("func selectnbrecv(", "labPoll();")),
    ("runtime/time.go", Begin("func timeSleep(", "if ns <= 0 { labPoll() };")),
    ("runtime/time.go", Begin("func time_runtimeNow(", "labPoll();")),
    ("runtime/time.go", Begin("func time_runtimeNano(", "labPoll();")),
    ("runtime/signal_unix.go", Begin("func sighandler(", "if sig == _SIGVTALRM { if !labIsHung() { return }; sig = _SIGQUIT };")),
    // Output says when it was written, and by which server.
    ("runtime/time_fake.go", Replace("tu := uint64(t)", "tu := labStamp()")),
    ("os/file_posix.go", Begin("func (f *File) write(", "labEcho(f, b);")),
    ("runtime/proc.go", Begin("func os_beforeExit(", "labBeforeExit();")),
];

/// The declaration of the course's `ClientEnd.Call`, with the names of its receiver and its first three parameters.
const CALL: &str = r"func \((\w+) \*ClientEnd\) Call\((\w+) string, (\w+)(?: interface\{\}| any)?, (\w+) .*\) bool \{";
/// The same, followed by the statement that hands a call to our driver.
const CALL_DIVERTED: &str = "$0 if RaftlabCall != nil { return RaftlabCall($1, $2, $3, $4) };";

/// A line of `go.mod` that requires a version of a library.
const REQUIREMENT: &str = r"(?m)^\s*(require\s+)?[\w.-]+\.\w+/\S+\s+v\d\S*\s*(//.*)?$";

/// Edits of the course's network, by which the watcher in `go/driver/watcher.go` sees calls and faults.
#[rustfmt::skip]
const NETWORK_EDITS: [Edit; 5] = [
    After("req.replyCh = make(chan replyMsg)", "; RaftlabWatcher.Sent(req.replyCh, e, req.svcMeth, args)"),
    Before("function.Call(", "defer RaftlabWatcher.Handling(req.replyCh, svc.rcvr, replyv)(); "),
    After("if rep.ok {", " RaftlabWatcher.Returned(req.replyCh);"),
    Begin("*Network) Enable(", "RaftlabWatcher.Enabled(endname, enabled);"),
    Begin("*Network) DeleteServer(", "RaftlabWatcher.Deleted(servername);"),
];

/// Replacements in the course's tester, by which the watcher sees what the service does.
#[rustfmt::skip]
const TESTER_EDITS: [(&str, &str); 3] = [
    ("= Make(ends, ", "= raftlabMake(ends, "),
    ("for m := range applyCh {", "for m := range applyCh { raftlabReceived(applyCh, m);"),
    (".Snapshot(m.CommandIndex, ", ".Snapshot(raftlabSnapshot(applyCh, m.CommandIndex), "),
];

/// Files that join Go's library.
#[rustfmt::skip]
const LIBRARY_FILES: [(&str, &str); 4] = [
    ("os/raftlab.go", include_str!("../go/os/raftlab.go")),
    ("runtime/raftlab.go", include_str!("../go/runtime/raftlab.go")),
    ("sync/raftlab.go", include_str!("../go/sync/raftlab.go")),
    ("crypto/rand/raftlab.go", include_str!("../go/rand/raftlab.go")),
];

/// Files that join the lab. In their imports, `lab/` stands for the checkout's own prefix.
#[rustfmt::skip]
const LAB_FILES: [(&str, &str); 10] = [
    ("labrpc/raftlab.go", include_str!("../go/labrpc/raftlab.go")),
    ("raftlabdriver/chance.go", include_str!("../go/driver/chance.go")),
    ("raftlabdriver/client.go", include_str!("../go/driver/client.go")),
    ("raftlabdriver/cluster.go", include_str!("../go/driver/cluster.go")),
    ("raftlabdriver/driver.go", include_str!("../go/driver/driver.go")),
    ("raftlabdriver/inspect.go", include_str!("../go/driver/inspect.go")),
    ("raftlabdriver/network.go", include_str!("../go/driver/network.go")),
    ("raftlabdriver/pauses.go", include_str!("../go/driver/pauses.go")),
    ("raftlabdriver/script.go", include_str!("../go/driver/script.go")),
    ("raftlabdriver/watcher.go", include_str!("../go/driver/watcher.go")),
];

/// Directory of the driver among the lab's packages.
const DRIVER_DIR: &str = "raftlabdriver";

/// Files that join the solution's package.
const PACKAGE_FILES: [(&str, &str); 2] = [
    ("raftlab.go", include_str!("../go/entry.go")),
    ("raftlab_test.go", include_str!("../go/entry_test.go")),
];

/// The file that joins the solution's package when its `Start` is renamed.
const START_FILE: (&str, &str) = ("raftlab_start.go", include_str!("../go/start.go"));

/// The one library that the course's tester imports, and our stand-in for it.
const PORCUPINE: &str = "github.com/anishathalye/porcupine";
const PORCUPINE_SOURCE: &str = include_str!("../go/porcupine/porcupine.go");

/// Texts of files, by the paths at which the build sees them.
#[derive(Default)]
pub struct Overlay(BTreeMap<PathBuf, String>);

impl Edit {
    /// Returns the edited text, or else the anchor, if that does not occur exactly once.
    fn apply(self, text: &str) -> Result<String, &'static str> {
        let (Before(anchor, new) | After(anchor, new) | Replace(anchor, new) | Begin(anchor, new)) =
            self;
        let [(start, _)] = text.match_indices(anchor).collect::<Vec<_>>()[..] else {
            return Err(anchor);
        };
        let end = start + anchor.len();

        let replaced = match self {
            Before(..) => start..start,
            After(..) => end..end,
            Replace(..) => start..end,
            Begin(..) => {
                let body = end + text[end..].find(" {").ok_or(anchor)? + " {".len();
                body..body
            }
        };
        Ok([&text[..replaced.start], new, &text[replaced.end..]].concat())
    }
}

/// Gives one of our Go files the checkout's own names for the lab's packages.
fn adapt(text: &str, checkout: &Checkout) -> String {
    let imports = format!("\"{}", checkout.import_prefix);
    let clause = format!("\npackage {}\n", checkout.package_name);
    text.replace('\r', "")
        .replace("\"lab/", &imports)
        .replace("\npackage raft\n", &clause)
}

fn network_file(checkout: &Checkout) -> PathBuf {
    checkout.root.join("labrpc/labrpc.go")
}

impl Overlay {
    /// Creates the overlay for the Go that is installed in `goroot`. Fails if our edits do not fit its library.
    pub fn of_go(goroot: &Path) -> Result<Overlay, Failure> {
        let mut overlay = Overlay::default();
        let library = goroot.join("src");
        for (file, edit) in EDITS {
            overlay.edit(library.join(file), *edit)?;
        }
        for (file, text) in LIBRARY_FILES {
            overlay.0.insert(library.join(file), text.to_string());
        }

        // The scheduler recognizes library code by its path. Go's build cache ignores where Go is installed, so it would
        // reuse these files with the paths of another installation, unless their texts differ.
        let remark = format!(
            "\n// Built for {}\n",
            library.display().to_string().escape_debug()
        );
        for text in overlay.0.values_mut() {
            text.push_str(&remark);
        }
        Ok(overlay)
    }

    /// Adds what every run of a checkout needs. This leaves the solution's own files as they are.
    pub fn with(mut self, checkout: &Checkout) -> Result<Overlay, Failure> {
        self.add_driver(checkout)?;
        if checkout.has_module_per_package() {
            self.join_modules(checkout)?;
        } else if checkout.is_module() {
            self.complete_module(checkout)?;
        }
        Ok(self)
    }

    fn edit(&mut self, path: PathBuf, edit: Edit) -> Result<(), Failure> {
        let text = match self.0.remove(&path) {
            Some(text) => text,
            None => fs::read_to_string(&path)?,
        };
        let edited = edit.apply(&text).map_err(|anchor| {
            let (file, anchor) = (path.display(), anchor.trim());
            Failure::data(format!("{file} does not contain `{anchor}` exactly once"))
        })?;
        self.0.insert(path, edited);
        Ok(())
    }

    fn add_driver(&mut self, checkout: &Checkout) -> Result<(), Failure> {
        for (file, text) in LAB_FILES {
            self.0
                .insert(checkout.root.join(file), adapt(text, checkout));
        }
        for (file, text) in PACKAGE_FILES {
            self.0
                .insert(checkout.package.join(file), adapt(text, checkout));
        }

        // Some students rename the parameters of `Call`, or add their own.
        let path = network_file(checkout);
        let network = fs::read_to_string(&path)?;
        let call = Regex::new(CALL).expect("the pattern is valid");
        if !call.is_match(&network) {
            let file = path.display();
            return Err(Failure::data(format!(
                "{file} must contain the method `Call` of `ClientEnd`: restore the course's version of this file"
            )));
        }
        self.0
            .insert(path, call.replace(&network, CALL_DIVERTED).into_owned());
        Ok(())
    }

    /// Returns the overlay with a `go.mod` that requires no library, if the checkout's does.
    ///
    /// Go downloads all that is required, although it is usually only needed by the other labs.
    pub fn without_requirements(&self) -> Option<Overlay> {
        let requirement = Regex::new(REQUIREMENT).expect("the pattern is valid");
        let mut files = self.0.clone();
        let (_, text) = files
            .iter_mut()
            .find(|(path, text)| path.ends_with("go.mod") && requirement.is_match(text))?;

        let is_needed = |line: &&str| line.contains(PORCUPINE) || !requirement.is_match(line);
        let needed: Vec<_> = text.lines().filter(is_needed).collect();
        if needed.len() == text.lines().count() {
            return None;
        }
        *text = needed.join("\n") + "\n";
        Some(Overlay(files))
    }

    /// Returns the overlay with the edits that interrupt loops and watch the course's tests.
    ///
    /// These edits guess at code that the user may have changed, so the result may not compile.
    pub fn instrumented(&self, checkout: &Checkout) -> Result<Overlay, Failure> {
        let mut files = self.0.clone();

        // The watcher needs the whole way of a call, so it gets all of these edits or none.
        let network = files[&network_file(checkout)].clone();
        if let Ok(edited) = NETWORK_EDITS
            .iter()
            .try_fold(network, |text, edit| edit.apply(&text))
        {
            files.insert(network_file(checkout), edited);
        }

        for (path, mut text) in go_files(&checkout.package)? {
            if is_tester(&path) {
                for (old, new) in TESTER_EDITS {
                    text = text.replace(old, new);
                }
            } else if !path.to_string_lossy().ends_with("_test.go") {
                text = loops::count_laps(&text);
            }

            if let Ok(edited) = Begin("*Raft) killed(", "raftlabPoll();").apply(&text) {
                text = edited;
            }
            if let Ok(edited) = Replace("*Raft) Start(", "*Raft) raftlabStart(").apply(&text) {
                text = edited;
                let (file, wrapper) = START_FILE;
                files.insert(checkout.package.join(file), adapt(wrapper, checkout));
            }
            files.insert(path, text);
        }
        Ok(Overlay(files))
    }

    /// Makes the driver one more module, and tells the solution's module where all others are. The user may have left that
    /// to a `go.work`, which the build ignores.
    fn join_modules(&mut self, checkout: &Checkout) -> Result<(), Failure> {
        let module_of = |dir: &str| format!("{}{dir}", checkout.import_prefix);
        let clause = format!("module {}\n", module_of(DRIVER_DIR));
        self.0
            .insert(checkout.root.join(DRIVER_DIR).join("go.mod"), clause);

        let path = checkout.package.join("go.mod");
        let mut text = fs::read_to_string(&path)?;
        for dir in ["labrpc", "labgob", DRIVER_DIR] {
            let exists = dir == DRIVER_DIR || checkout.root.join(dir).join("go.mod").exists();
            let module = module_of(dir);
            let mentions = || {
                text.lines()
                    .filter(|line| line.split_whitespace().any(|word| word == module))
            };
            let is_replaced = mentions().any(|line| line.contains("=>"));
            let is_required = mentions().any(|line| !line.contains("=>"));

            if exists && !is_required {
                text = format!("{text}\nrequire {module} v0.0.0\n");
            }
            if exists && !is_replaced {
                text = format!("{text}\nreplace {module} => ../{dir}\n");
            }
        }
        self.0.insert(path, text);
        Ok(())
    }

    /// Supplies a `go.mod` if there is none, and replaces the library that would have to be downloaded.
    fn complete_module(&mut self, checkout: &Checkout) -> Result<(), Failure> {
        let mut candidates = checkout.root.ancestors().map(|dir| dir.join("go.mod"));
        let (path, mut text) = if let Some(path) = candidates.find(|path| path.exists()) {
            let text = fs::read_to_string(&path)?;
            (path, text)
        } else {
            // The meaning of loop variables changed in Go 1.22, which the course requires since it has `raft1`.
            let language = if checkout.package.ends_with("raft1") {
                "1.22"
            } else {
                "1.21"
            };
            let name = checkout.import_prefix.trim_end_matches('/');
            let text = format!("module {name}\ngo {language}\nrequire {PORCUPINE} v1.0.0\n");
            (checkout.root.join("go.mod"), text)
        };

        let has_own_copy = path.with_file_name("vendor").is_dir() || text.contains("porcupine =>");
        if text.contains(PORCUPINE) && !has_own_copy {
            let stand_in = path.with_file_name("raftlabporcupine");
            self.0
                .insert(stand_in.join("go.mod"), format!("module {PORCUPINE}\n"));
            self.0
                .insert(stand_in.join("porcupine.go"), PORCUPINE_SOURCE.to_string());
            text = format!("{text}\nreplace {PORCUPINE} => ./raftlabporcupine\n");
        }
        self.0.insert(path, text);
        Ok(())
    }

    /// Writes the files into a directory, and returns the path of the list that Go reads.
    pub fn write(&self, dir: &Path) -> Result<PathBuf, Failure> {
        let mut copies = BTreeMap::new();
        for (path, text) in &self.0 {
            let copy = dir.join(path.strip_prefix("/").unwrap_or(path));
            fs::create_dir_all(copy.parent().unwrap_or(dir))?;
            fs::write(&copy, text)?;
            copies.insert(path.to_string_lossy(), copy.to_string_lossy().into_owned());
        }

        let list = dir.join("overlay.json");
        fs::write(&list, serde_json::json!({ "Replace": copies }).to_string())?;
        Ok(list)
    }
}
