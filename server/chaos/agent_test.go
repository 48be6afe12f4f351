//go:build linux

package chaos

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/shared/ctxutil"
	"github.com/orrery-io/orrery/sdk/go/agent"
	"github.com/orrery-io/orrery/server/builtin"
	"golang.org/x/sys/unix"
)

// agentConfig configures an agent process. It is passed as JSON in an environment variable.
type agentConfig struct {
	ID                 string   `json:"id"`
	Addrs              []string `json:"addrs"`
	ExecutionLogPath   string   `json:"record"` // file of executionRecord lines
	ActivityLogPath    string   `json:"notes"`  // file of activityRecord lines
	FencedResourceAddr string   `json:"resource"`
	JoinToken          string   `json:"token"`
	KeyFile            string   `json:"key_file"`
	Slots              int      `json:"slots"`
	// RunsCommands enables the exec handler. Enabling it makes the agent process non-dumpable, so
	// only root can see which sockets the process owns.
	RunsCommands bool `json:"commands"`
}

// workPayload is the payload of the jobs that agents execute.
type workPayload struct {
	SubmissionToken string `json:"token"`
	// Behavior selects how the handler behaves:
	//   - quick, slow: completes the job.
	//   - flaky: fails every other attempt.
	//   - late: snoozes the job once.
	//   - bad: fails permanently, and succeeds after a manual retry.
	//   - stubborn: ignores cancellation, does not write to the fencedResource, and returns a
	//     result even after its lease has expired.
	Behavior string `json:"kind"`
	// SleepSteps is the duration of a slow job in units of sleepStepDuration.
	SleepSteps int `json:"steps,omitempty"`
}

const behaviorIgnoresCancel = "stubborn"

// workResult is the result of a work job. It identifies the agent and the attempt that produced it.
type workResult struct {
	SubmissionToken string `json:"token"`
	Agent           string `json:"agent"`
	Fence           uint64 `json:"fence"`
}

// executionRecord is a line in an agent's execution log. Times come from the machine's monotonic
// clock, which all processes share.
type executionRecord struct {
	Job   int64  `json:"j"`
	Fence uint64 `json:"f"`
	Agent string `json:"a"`
	// Phase is "begin", "step", "end" (the handler is about to return a result) or "quit" (the
	// handler was cancelled or is about to return an error).
	Phase          string `json:"w"`
	MonotonicNanos int64  `json:"t"`
	PID            int    `json:"r"`
	// LoggedLineCount is the number of lines that the attempt has logged so far.
	LoggedLineCount int `json:"l,omitempty"`
}

func monotonicNow() int64 {
	var ts unix.Timespec
	if err := unix.ClockGettime(unix.CLOCK_MONOTONIC, &ts); err != nil {
		panic(err)
	}
	return ts.Nano()
}

// executionRecorder appends records to a file. It does not buffer its writes, so killing the
// process does not lose any records.
type executionRecorder struct {
	mu               sync.Mutex
	f                *os.File
	agentID          string
	loggedLineCounts map[attemptKey]int
}

// logLinesPerRecord is the number of lines that a handler logs before each execution record.
const logLinesPerRecord = 3

func (r *executionRecorder) record(j *agent.RawJob, phase string) {
	key := attemptKey{int64(j.ID), uint64(j.Fence)}
	r.mu.Lock()
	logged := r.loggedLineCounts[key]
	r.loggedLineCounts[key] = logged + logLinesPerRecord
	if phase == "end" || phase == "quit" {
		delete(r.loggedLineCounts, key)
	}
	r.mu.Unlock()
	for range logLinesPerRecord {
		logged++
		j.LogLine("info", expectedLogLine(uint64(j.Fence), logged))
	}
	line, err := json.Marshal(executionRecord{Job: int64(j.ID), Fence: uint64(j.Fence), Agent: r.agentID, Phase: phase, MonotonicNanos: monotonicNow(), PID: os.Getpid(), LoggedLineCount: logged})
	if err != nil {
		panic(err)
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if _, err := r.f.Write(append(line, '\n')); err != nil {
		panic(err)
	}
}

// runAgent is the main function of an agent process.
func runAgent(ctx context.Context) error {
	var c agentConfig
	if err := json.Unmarshal([]byte(os.Getenv(agentConfigEnv)), &c); err != nil {
		return err
	}
	f, err := os.OpenFile(c.ExecutionLogPath, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	defer f.Close()
	rec := &executionRecorder{f: f, agentID: c.ID, loggedLineCounts: map[attemptKey]int{}}
	log := slog.New(slog.NewTextHandler(os.Stderr, &slog.HandlerOptions{Level: slog.LevelInfo}))
	a, err := agent.New(agent.Config{Addrs: c.Addrs, IgnoreEnvironment: true, ID: c.ID, Token: c.JoinToken, KeyFile: c.KeyFile, Slots: c.Slots, Log: log, DrainTimeout: 5 * time.Second})
	if err != nil {
		return err
	}
	agent.Handle(a, "work", func(ctx context.Context, j *agent.Job[workPayload]) (workResult, error) {
		return rec.runJob(ctx, j, c)
	})
	agent.Handle(a, tickJobType, func(ctx context.Context, j *agent.Job[workPayload]) (workResult, error) {
		// A schedule gives all of its jobs the same payload, so make each job's arguments distinct
		// here. Derive the submission token from the schedule and the tick, and derive the sleep
		// duration from the job ID.
		j.Args.SubmissionToken = tickToken(j.Schedule, job.TimeOf(j.Tick))
		j.Args.SleepSteps = int(int64(j.ID) % int64(j.Args.SleepSteps+1))
		return rec.runJob(ctx, j, c)
	})
	if c.RunsCommands {
		builtin.RegisterExec(a, builtin.ExecConfig{Log: log})
	}
	for _, typ := range []string{concurrencyLimitedType, rateLimitedType, orderedJobType} {
		agent.Handle(a, typ, func(ctx context.Context, j *agent.Job[workPayload]) (workResult, error) { return rec.runJob(ctx, j, c) })
	}
	agent.Handle(a, workflowJobType, func(ctx context.Context, j *agent.Job[stepPayload]) (string, error) {
		if !ctxutil.Sleep(ctx, time.Duration(j.Args.SleepSteps)*sleepStepDuration) {
			return "", context.Cause(ctx)
		}
		if j.Args.shouldFail(j.ID, filepath.Dir(c.ActivityLogPath)) {
			return "", agent.Permanent(errors.New("step failed as its payload requested"))
		}
		return j.Args.ResultValue, nil
	})
	agent.Handle(a, callbackJobType, func(context.Context, *agent.Job[struct{}]) (struct{}, error) { return struct{}{}, nil })
	agent.Handle(a, noopJobType, func(context.Context, *agent.Job[struct{}]) (struct{}, error) { return struct{}{}, nil })
	activityFile, err := os.OpenFile(c.ActivityLogPath, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	defer activityFile.Close()
	(&activityLog{agentID: c.ID, f: activityFile}).registerHandlers(a)
	return a.Run(ctx)
}

// sleepStepDuration is how long a slow job sleeps between checks of its context.
const sleepStepDuration = 50 * time.Millisecond

func (r *executionRecorder) runJob(ctx context.Context, j *agent.Job[workPayload], c agentConfig) (workResult, error) {
	r.record(j.RawJob, "begin")
	if j.Args.Behavior == behaviorIgnoresCancel {
		time.Sleep(time.Duration(j.Args.SleepSteps) * sleepStepDuration)
		return workResult{SubmissionToken: j.Args.SubmissionToken, Agent: c.ID, Fence: uint64(j.Fence)}, nil
	}
	if err := writeFencedResource(c.FencedResourceAddr, j.ID.String(), uint64(j.Fence)); err != nil {
		r.record(j.RawJob, "quit")
		return workResult{}, err
	}
	for range j.Args.SleepSteps {
		select {
		case <-ctx.Done():
			r.record(j.RawJob, "quit")
			return workResult{}, context.Cause(ctx)
		case <-time.After(sleepStepDuration):
			if ctx.Err() == nil {
				r.record(j.RawJob, "step")
			}
		}
	}
	switch j.Args.Behavior {
	case "flaky":
		if j.Attempt%2 == 1 {
			r.record(j.RawJob, "quit")
			return workResult{}, errors.New("every other attempt fails")
		}
	case "late":
		if j.Snoozed == 0 {
			r.record(j.RawJob, "quit")
			return workResult{}, agent.Snooze(time.Second)
		}
	case "bad":
		if j.Attempt == 1 {
			r.record(j.RawJob, "quit")
			return workResult{}, agent.Permanent(errors.New("the first attempt fails permanently"))
		}
	}
	if err := writeFencedResource(c.FencedResourceAddr, j.ID.String(), uint64(j.Fence)); err != nil {
		r.record(j.RawJob, "quit")
		return workResult{}, err
	}
	r.record(j.RawJob, "end")
	return workResult{SubmissionToken: j.Args.SubmissionToken, Agent: c.ID, Fence: uint64(j.Fence)}, nil
}

// writeFencedResource writes to the fake resource, which rejects a fencing token lower than the
// highest it has seen for the job.
func writeFencedResource(addr, id string, fence uint64) error {
	c, err := net.DialTimeout("tcp", addr, 10*time.Second)
	if err != nil {
		return err
	}
	defer c.Close()
	_ = c.SetDeadline(time.Now().Add(30 * time.Second))
	if _, err := fmt.Fprintf(c, "%s %d\n", id, fence); err != nil {
		return err
	}
	answer, err := bufio.NewReader(c).ReadString('\n')
	if err != nil {
		return err
	}
	if answer != "ok\n" {
		return fmt.Errorf("fenced resource rejected the write: %s", strings.TrimSpace(answer))
	}
	return nil
}

// fencedResource simulates an external system that jobs write to. It stores the highest fencing
// token of each job and rejects writes with a lower token.
type fencedResource struct {
	listener net.Listener
	wg       sync.WaitGroup

	mu                  sync.Mutex
	highestFenceByJob   map[int64]uint64
	acceptedFencesByJob map[int64][]uint64
	rejectedWriteCount  int
}

func newFencedResource(host string) (*fencedResource, error) {
	l, err := net.Listen("tcp", host+":0")
	if err != nil {
		return nil, err
	}
	r := &fencedResource{listener: l, highestFenceByJob: map[int64]uint64{}, acceptedFencesByJob: map[int64][]uint64{}}
	r.wg.Go(func() {
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			r.wg.Go(func() { r.serveConn(c) })
		}
	})
	return r, nil
}

func (r *fencedResource) close() {
	_ = r.listener.Close()
	r.wg.Wait()
}

func (r *fencedResource) serveConn(c net.Conn) {
	defer c.Close()
	_ = c.SetDeadline(time.Now().Add(time.Minute))
	line, err := bufio.NewReader(c).ReadString('\n')
	if err != nil {
		return
	}
	id, fence, _ := strings.Cut(strings.TrimSpace(line), " ")
	j, err1 := strconv.ParseInt(id, 10, 64)
	f, err2 := strconv.ParseUint(fence, 10, 64)
	if err1 != nil || err2 != nil {
		return
	}
	r.mu.Lock()
	ok := f >= r.highestFenceByJob[j]
	if ok {
		r.highestFenceByJob[j] = f
		r.acceptedFencesByJob[j] = append(r.acceptedFencesByJob[j], f)
	} else {
		r.rejectedWriteCount++
	}
	r.mu.Unlock()
	if ok {
		_, _ = fmt.Fprintln(c, "ok")
	} else {
		_, _ = fmt.Fprintln(c, "stale")
	}
}

// agentProcess is the harness's handle on an agent process.
type agentProcess struct {
	config  agentConfig
	logFile string
	netns   *os.File

	mu              sync.Mutex
	proc            *process
	pausedIntervals []monotonicRange // periods in which the process was paused
}

// monotonicRange is an interval on the monotonic clock, in nanoseconds.
type monotonicRange struct{ from, to int64 }

func newAgentProcess(c *cluster, i, slots int, resource int, addrs []string) (*agentProcess, error) {
	id := "a" + strconv.Itoa(i+1)
	p := &agentProcess{
		logFile: filepath.Join(c.dir, id+".log"),
		config: agentConfig{
			ID: id, Addrs: addrs, ExecutionLogPath: filepath.Join(c.dir, id+".executions.jsonl"), ActivityLogPath: filepath.Join(c.dir, id+".notes.jsonl"),
			FencedResourceAddr: loopbackAddr(resource), Slots: slots, KeyFile: filepath.Join(c.dir, id+".key"), RunsCommands: inSandbox(),
		},
	}
	if n := c.net.netNamespaces; n != nil {
		if err := n.add(id); err != nil {
			return nil, err
		}
		p.netns = n.namespaceByHost[id]
		p.config.FencedResourceAddr = fmt.Sprintf("%s:%d", routerAddressFor(id), resource)
	}
	return p, nil
}

func (a *agentProcess) start() error {
	config := a.config
	config.JoinToken = credentials.joinToken
	text, err := json.Marshal(config)
	if err != nil {
		return err
	}
	p, err := spawn(a.netns, a.config.ID, a.logFile, []string{roleEnv + "=agent", agentConfigEnv + "=" + string(text)}, os.Args[0])
	if err != nil {
		return err
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	a.proc = p
	return nil
}

func (a *agentProcess) process() *process {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.proc
}

// pause suspends the process until resume is called, and records the interval.
func (a *agentProcess) pause() {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.pausedIntervals = append(a.pausedIntervals, monotonicRange{from: monotonicNow()})
	a.proc.pause()
}

func (a *agentProcess) resume() {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.proc.resume()
	a.pausedIntervals[len(a.pausedIntervals)-1].to = monotonicNow()
}
