// This file joins Go's runtime, and makes a program a function of its seed. src/overlay.rs lists the
// places from which the runtime calls it.
//
// The program has one thread. A goroutine runs until it blocks or is about to take a lock. Then the
// seed chooses the next one. The clock advances a little with each such step, and jumps to the next
// timer when no goroutine can run.
//
// Whatever the standard library does inside is no step and draws no random number. So a new line of
// debug output does not change a run.

package runtime

import (
	"internal/runtime/sys"
	"internal/strconv"
	"internal/stringslite"
	_ "unsafe" // for go:linkname
)

const (
	labMicrosecond = 1000
	labMillisecond = 1000 * labMicrosecond

	// A run that takes more steps or writes more often is given up, with this exit code.
	labStepsMax         = 10_000_000
	labWritesMax        = 3_000_000
	labExitTooManySteps = 3

	// Garbage is collected when the heap has doubled and grown by this much.
	labGarbageMin = 32 << 20

	// A run that needs a larger heap crashes.
	labHeapMax = 1 << 30

	// A goroutine that polls this often without blocking is in a busy loop.
	labPollsMax = 1000

	// The runtime's own output, such as the stacks after a panic, has these bits set in its author. The
	// others are the number of the server that was running.
	labRuntimeAuthor = 0xfff0
)

var lab struct {
	seed  uint64
	start int64
	steps uint64

	// Number of steps when the watchdog last looked.
	stepsAtAlarm uint64

	writes int

	runnable      [1 << 20]guintptr
	runnableCount int

	// Each instance of a server has its own random numbers, so that a change in what one of them
	// does leaves the election timeouts of the others as they were.
	scheduling labStream
	instances  [1024]labStream

	// Instances whose goroutines never run again.
	isFrozen [1 << 16]bool

	// The goroutine that is collecting garbage. No other one runs meanwhile.
	collector guintptr

	// Directory of the standard library, and the answers of labIsLibrary for recent callers.
	library string
	callers [512]struct {
		pc        uintptr
		isLibrary bool
	}

	isReporting bool

	// This is labPoll. The compiler does not allow Gosched to call that directly.
	poll func()

	// The driver's functions, which are called before a lock and in a busy loop.
	beforeLock func(pc uintptr)
	inBusyLoop func()
}

// labStream is a stream of random numbers (SplitMix64).
type labStream uint64

func (stream *labStream) next() uint64 {
	*stream += 0x9e3779b97f4a7c15
	return labMix(uint64(*stream))
}

func (stream *labStream) below(limit int64) int64 {
	return int64(stream.next() % uint64(limit))
}

//go:nosplit
func labMix(x uint64) uint64 {
	x = (x ^ x>>30) * 0xbf58476d1ce4e5b9
	x = (x ^ x>>27) * 0x94d049bb133111eb
	return x ^ x>>31
}

// labInit reads the seed, and starts the watchdog.
func labInit() {
	seed, _ := strconv.ParseUint(gogetenv("RAFTLAB_SEED"), 10, 64)
	seeds := labStream(labMix(seed))
	lab.seed = seeds.next()
	lab.scheduling = labStream(seeds.next())
	for i := range lab.instances {
		lab.instances[i] = labStream(seeds.next())
	}

	// Many solutions seed their own generators from the clock.
	faketime += seeds.below(3600_000 * labMillisecond)
	lab.start = faketime
	lab.poll = labPoll

	caller := sys.GetCallerPC()
	file, _ := funcline(findfunc(caller), caller-1)
	lab.library = stringslite.TrimSuffix(file, "runtime/proc.go")

	// This timer counts the CPU time of the process, so a busy machine does not set it off.
	var watchdog itimerval
	watchdog.it_interval.tv_sec = 2
	watchdog.it_value = watchdog.it_interval
	setitimer(_ITIMER_VIRTUAL, &watchdog, nil)
}

// labIsHung returns whether no step was taken since the watchdog's last alarm.
func labIsHung() bool {
	isHung := lab.steps == lab.stepsAtAlarm
	lab.stepsAtAlarm = lab.steps
	return isHung
}

// labAdopt prepares a new goroutine, which belongs to the same instance as its parent.
func labAdopt(child, parent *g) {
	child.labIsScheduled = !isSystemGoroutine(child, false)
	child.labInstance = parent.labInstance
	child.labPolls = 0
}

// labEnqueue takes a runnable goroutine. It returns false for those that are left to Go's scheduler.
func labEnqueue(gp *g) bool {
	if !gp.labIsScheduled || gp == lab.collector.ptr() {
		return false
	}
	lab.runnable[lab.runnableCount].set(gp)
	lab.runnableCount++
	return true
}

// labNext advances the clock, and returns the goroutine that takes the next step.
func labNext(pp *p) *g {
	if lab.collector != 0 {
		return nil
	}
	lab.steps++
	if lab.steps > labStepsMax {
		exit(labExitTooManySteps)
	}

	faketime += labMicrosecond + lab.scheduling.below(2*labMicrosecond)
	pp.timers.check(0, nil)
	for labAwaitRunnable(pp) {
		chosen := lab.scheduling.below(int64(lab.runnableCount))
		gp := lab.runnable[chosen].ptr()
		lab.runnableCount--
		lab.runnable[chosen] = lab.runnable[lab.runnableCount]
		if !lab.isFrozen[gp.labInstance] {
			return gp
		}
	}
	return nil
}

// labAwaitRunnable jumps from timer to timer until a goroutine can run. It returns false if none ever will.
func labAwaitRunnable(pp *p) bool {
	for lab.runnableCount == 0 {
		when := pp.timers.wakeTime()
		if when == 0 || when == maxWhen {
			return false
		}
		faketime = max(faketime, when)
		pp.timers.check(0, nil)
	}
	return true
}

// labOversleep returns how much longer than requested a sleep takes. Without that, servers that sleep
// in equal intervals would stay in step forever, as they never do on a real machine.
func labOversleep(requested int64) int64 {
	return lab.scheduling.below(1 + min(requested/8, labMillisecond/2))
}

func labMaySwitch() bool {
	gp := getg()
	return gp.labIsScheduled && gp.m.locks == 0 && gp.m.dying == 0 && lab.collector == 0
}

// labIsLibrary returns whether code is in the standard library or in labgob, the course's wrapper of gob.
func labIsLibrary(pc uintptr) bool {
	caller := &lab.callers[pc%uintptr(len(lab.callers))]
	if caller.pc != pc {
		file, _ := funcline(findfunc(pc), pc-1)
		caller.pc = pc
		caller.isLibrary = stringslite.HasPrefix(file, lab.library) || stringslite.HasSuffix(file, "/labgob.go")
	}
	return caller.isLibrary
}

// labBeforeLock lets other goroutines run before the code at pc takes a lock.
//
//go:linkname labBeforeLock
func labBeforeLock(pc uintptr) {
	if !labMaySwitch() || labIsLibrary(pc) {
		return
	}

	// This is the best place for a busy loop to rest, because it probably holds no lock here.
	labRestAfter(10)
	if lab.beforeLock != nil && getg().labInstance != 0 {
		lab.beforeLock(pc)
	}
	goyield()
	labCollectGarbage()
}

// labCollectGarbage collects garbage if there is much of it. That takes no step and no virtual time.
func labCollectGarbage() {
	if gcController.heapLive.Load() > 2*gcController.heapMarked+labGarbageMin {
		GC()
	}
}

// labBeforeGrowth ends a run that would use up the machine's memory.
func labBeforeGrowth(pages uintptr) {
	if gcController.heapLive.Load()+uint64(pages*pageSize) > labHeapMax {
		throw("the run needs more than 1 GiB of memory")
	}
}

// labPoll is called wherever a busy loop may look for news, such as in a select or at the clock.
//
//go:linkname labPoll
func labPoll() {
	if labMaySwitch() {
		labRestAfter(50)
	}
}

// labRestAfter counts a poll. A goroutine in a busy loop sleeps whenever it has made this many more,
// so that virtual time passes at little cost.
func labRestAfter(polls uint32) {
	gp := getg()
	gp.labPolls++
	if gp.labPolls < labPollsMax+polls {
		return
	}

	if lab.inBusyLoop != nil && gp.labInstance != 0 {
		lab.inBusyLoop()
	}
	timeSleep(labMillisecond)
	labCollectGarbage()
	gp.labPolls = labPollsMax
}

// labBlock notes that the goroutine blocks. Waiting for a lock does not count, because busy loops do that, too.
func labBlock(reason waitReason) {
	if !reason.isMutexWait() && lab.collector == 0 {
		getg().labPolls = 0
	}
}

// labRandom is the source of math/rand and crypto/rand.
//
//go:linkname labRandom
func labRandom() uint64 {
	return lab.instances[int(getg().labInstance)%len(lab.instances)].next()
}

// labStamp returns the header of a piece of output: the time in microseconds, and 16 bits for its author.
func labStamp() uint64 {
	lab.writes++
	if lab.writes > labWritesMax {
		exit(labExitTooManySteps)
	}

	mp := getg().m
	var author uint16
	if mp.curg != nil {
		author = mp.curg.labInstance
	}
	if mp.curg == nil || mp.dying != 0 || lab.isReporting {
		author |= labRuntimeAuthor
	}
	return uint64(labNow()/labMicrosecond)<<16 | uint64(author)
}

// labBeforeExit prints the stack of a server that ends the process, as log.Fatal does.
func labBeforeExit() {
	if getg().labInstance == 0 {
		return
	}
	stack := make([]byte, 1<<16)
	length := Stack(stack, false)
	lab.isReporting = true
	print(string(stack[:length]))
}

// labPrintStacks prints the stacks of the goroutines that belong to this instance, or to none.
//
//go:linkname labPrintStacks
func labPrintStacks(instance uint16) {
	me := getg()
	lab.isReporting = true
	systemstack(func() {
		tracebacksomeothers(me, func(gp *g) bool { return gp.labInstance == instance || gp.labInstance == 0 })
	})
	lab.isReporting = false
}

//go:linkname labNow
func labNow() int64 {
	return faketime - lab.start
}

// labSetInstance assigns the goroutine to an instance, and returns the previous one.
//
//go:linkname labSetInstance
func labSetInstance(instance uint16) uint16 {
	gp := getg()
	previous := gp.labInstance
	gp.labInstance = instance
	return previous
}

// labFreeze stops all goroutines of an instance, as if its process had been killed.
//
//go:linkname labFreeze
func labFreeze(instance uint16) {
	lab.isFrozen[instance] = true
}

//go:linkname labInstance
func labInstance() uint16 {
	return getg().labInstance
}

//go:linkname labSetHooks
func labSetHooks(beforeLock func(pc uintptr), inBusyLoop func()) {
	lab.beforeLock = beforeLock
	lab.inBusyLoop = inBusyLoop
}
