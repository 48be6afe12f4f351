package builtin

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"slices"
	"strings"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/supervise"
	"github.com/orrery-io/orrery/sdk/go/agent"
)

// ExecConfig says how RegisterExec runs programs.
type ExecConfig struct {
	// Grace is how long a program has to end after SIGTERM, before SIGKILL. Zero
	// means 5 s. It should be shorter than the cluster's grace for cancelled jobs
	// (10 s). It ends with the lease; when that is over there is none.
	Grace time.Duration
	// MaxOutput bounds how much of stdout, and of stderr, goes into the result, in
	// bytes: the first and the last half of it are kept. Zero means 256 KiB. All of
	// it goes to the job's log.
	MaxOutput int
	// Users are those whom programs may run as: the first of them unless a job asks for another.
	// The agent has to run as root for that. None means the agent's own user, and that jobs
	// may ask an agent that runs as root for any.
	Users []string
	// Env are the names of variables that programs get from the agent's environment, beside
	// those that everybody knows (PATH, HOME, LANG, TZ …). One may end with a star.
	Env []string
	// Limits are what no program may exceed, and what it has unless its job asks for less.
	Limits Limits
	// Cgroup is the control group (version 2) below which each program gets one. "" means that
	// of the agent, if systemd has delegated it.
	Cgroup string
	// Log is told of programs that could not be ended. Nil means slog.Default().
	Log *slog.Logger
}

// Main makes exec possible: call it first in main. It returns at once, unless this
// process was started by RegisterExec's handler to look after a program; then it does
// that, and exits.
func Main() { supervise.Main() }

// previousAgentTimeout bounds how long an agent waits for the programs of the one before it: that is
// the lease that clusters give unless told otherwise, so they have ended by then.
const previousAgentTimeout = 15 * time.Second

// RegisterExec gives a the handler exec, which lets anybody who may submit jobs run
// any program as the agent's user. It panics when main has not called Main. When an
// agent with the same id and nodes was killed on this machine just before, it waits until
// all of its programs have ended, at most 15 s.
//
// The payload is {"argv":["ls","-l"]} with more fields that docs/handlers.md lists. Numbers
// in argv and env are taken as the texts they are written as. Nothing is ever given
// to a shell. A program without a path is looked for in the agent's PATH. Of the agent's
// environment it gets what ExecConfig.Env says,
// with PWD as dir, then ORRERY_ADDR with the agent's nodes, ORRERY_NAMESPACE unless that is the
// default one, ORRERY_JOB_ID, ORRERY_ATTEMPT and ORRERY_FENCE, for the job
// of a schedule ORRERY_SCHEDULE and ORRERY_TICK, its planned time (RFC 3339), for that of a
// batch ORRERY_BATCH, for a callback ORRERY_CALLBACK_OF, then env.
//
// What the caller of a call sends follows stdin, as it comes.
//
// The result is {"exit_code":0,"stdout":"…","stderr":"…"}. Another exit code fails
// the attempt with the kind "exit" and the last lines of stderr. Lines go to the job's
// log as they come, with the levels stdout and stderr.
//
// To stop a program, its process group gets SIGTERM, and after the grace it is killed with
// everything that it has started. So it is, without a grace, when the lease is over, and
// when the agent's process has ended or stands still. What it leaves behind when it ends
// is killed. Package supervise of this module says how, and what it needs of the system.
//
// When somebody kills the process that looks after a program, the agent ends the program
// itself: for that it is made the parent of orphans below it (PR_SET_CHILD_SUBREAPER).
// Start no processes of your own in a session of theirs (Setsid) beside such an agent: they
// would be ended too.
//
// So that programs can't read the agent's token, the agent's process is made one that
// others of its user can't look into (PR_SET_DUMPABLE): it writes no core dumps, and
// debuggers need root. ORRERY_TOKEN is taken out of the environment that the system shows
// of the process; os.Getenv has it still. A file with the token must be unreadable for the
// user whom programs run as.
func RegisterExec(a *agent.Agent, cfg ExecConfig) {
	if !supervise.Ready() {
		panic("builtin: RegisterExec without a call of builtin.Main at the beginning of main")
	}
	cfg.Grace, cfg.MaxOutput, cfg.Log = cmp.Or(cfg.Grace, 5*time.Second), cmp.Or(cfg.MaxOutput, 256<<10), cmp.Or(cfg.Log, slog.Default())
	cfg.Env = append(slices.Clone(cfg.Env), defaultInheritedEnv...)
	h := &execHandler{cfg: cfg, clusterEnv: clusterEnv(a)}
	if h.cgroups, h.cgroupsErr = supervise.OpenCgroups(cfg.Cgroup); h.cgroupsErr != nil && cfg.Cgroup != "" {
		cfg.Log.Warn("programs of jobs get no control groups", "error", h.cgroupsErr)
	}
	if err := supervise.HideProcess("ORRERY_TOKEN"); err != nil {
		h.cfg.Log.Warn("programs of jobs can look into the agent's process", "error", err)
	}
	waitForPreviousAgent(a, &h.supervisorPool, cfg.Log)
	agent.Handle(a, "exec", h.run)
}

// waitForPreviousAgent waits until the programs of an agent before this one have ended.
func waitForPreviousAgent(a *agent.Agent, pool *supervise.Pool, log *slog.Logger) {
	// As soon as an agent with this id says that it has no jobs, they go to others.
	if !pool.Claim(strings.Join(append(a.Addrs(), a.Namespace(), a.ID()), " "), previousAgentTimeout) {
		log.Warn("another agent with this id runs on this machine, or its programs still do; give each agent an id of its own", "agent", a.ID())
	}
}

// execResult is the result of exec.
type execResult struct {
	ExitCode int    `json:"exit_code"`
	Stdout   string `json:"stdout"`
	Stderr   string `json:"stderr"`
	// Files are what the payload's outputs have named.
	Files map[string]textOrBase64 `json:"files,omitempty"`
}

// execHandler runs programs for exec.
type execHandler struct {
	cfg            ExecConfig
	supervisorPool supervise.Pool
	clusterEnv     []string // variables for every program
	// cgroups is nil when there are none; cgroupsErr says why.
	cgroups    *supervise.Cgroups
	cgroupsErr error
}

// clusterEnv are the variables by which a program finds the cluster with `orrery`.
func clusterEnv(a *agent.Agent) []string {
	list := []string{"ORRERY_ADDR=" + strings.Join(a.Addrs(), ",")}
	if a.Namespace() != "" {
		list = append(list, "ORRERY_NAMESPACE="+a.Namespace())
	}
	return list
}

var errPayloadTimeout = errors.New("the program took longer than the payload's timeout")

func (h *execHandler) run(ctx context.Context, j *agent.Job[job.JSON]) (job.JSON, error) {
	var payload execPayload
	if err := decodePayload(j, &payload, `{"argv":["ls","-l"]}`); err != nil {
		return nil, err
	}
	if err := payload.validate(); err != nil {
		return nil, err
	}
	if payload.Timeout > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeoutCause(ctx, payload.Timeout.Duration(), errPayloadTimeout)
		defer cancel()
	}
	p := execProcess{job: j, stdout: newOutputCapture(h.cfg.MaxOutput, j.Output("stdout")), stderr: newOutputCapture(h.cfg.MaxOutput, j.Output("stderr"))}
	defer p.cleanup()
	if err := h.prepareProcess(&payload, &p); err != nil {
		return nil, err
	}
	err := h.runSupervised(ctx, &payload, &p)
	if p.exitStatus.DeadlineExceeded {
		return nil, fmt.Errorf("the program was stopped: %w", agent.ErrLeaseLost)
	}
	if err != nil {
		return nil, &agent.Error{Kind: "not_started", Message: describeStartError(&payload, err), Err: err}
	}
	return h.buildResult(ctx, &payload, &p)
}

// execProcess is one that was started.
type execProcess struct {
	job            *agent.Job[job.JSON]
	runAsUser      *processUser // nil is the agent's user
	workdir        *workdir     // nil for none of its own
	cgroupPath     string       // its control group, "" for none
	stdout, stderr *outputCapture
	exitStatus     supervise.Exit
}

// cleanup removes what was made for the program.
func (p *execProcess) cleanup() {
	supervise.RemoveCgroup(p.cgroupPath)
	if p.workdir != nil {
		p.workdir.remove()
	}
}

// prepareProcess finds out whom the program runs as, and makes its folder.
func (h *execHandler) prepareProcess(payload *execPayload, p *execProcess) (err error) {
	if payload.Limits, err = payload.Limits.boundedBy(h.cfg.Limits); err != nil {
		return err
	}
	if p.runAsUser, err = resolveUser(payload.User, payload.Group, h.cfg.Users); err != nil || !payload.needsWorkdir() {
		return err
	}
	if p.workdir, err = newWorkdir(payload.Files, p.runAsUser); err != nil {
		return newHandlerError("not_started", "the program's folder cannot be made: %s", err)
	}
	return nil
}

// runSupervised runs the program and waits until nothing of it is left. The error says why
// it was not started.
func (h *execHandler) runSupervised(ctx context.Context, payload *execPayload, p *execProcess) error {
	cmd, err := h.buildCommand(payload, p)
	if err != nil {
		return err
	}
	if err := payload.Limits.applyToCommand(cmd, h.cgroups, h.cgroupsErr); err != nil {
		return err
	}
	p.cgroupPath = cmd.CgroupDir
	var stdin io.Reader
	if payload.Stdin != "" || p.job.IsCall() {
		stdin = io.MultiReader(strings.NewReader(payload.Stdin), p.job.Input())
	}
	stdout := io.Writer(p.stdout)
	if payload.Raw {
		stdout = rawOutputWriter{p.job.RawJob}
	}
	pipes, err := connectStdio(cmd, stdin, stdout, p.stderr)
	if err != nil {
		return err
	}
	p.exitStatus, err = h.supervisorPool.Run(cmd, supervise.Lifetime{
		Deadline: func() (supervise.Time, <-chan struct{}) {
			now := supervise.Now()
			left, changed := p.job.Lease()
			return now.Add(left), changed
		},
		Stop:               ctx.Done(),
		StopGrace:          func() time.Duration { return gracePeriodFor(context.Cause(ctx), h.cfg.Grace) },
		OnStarted:          pipes.closeChildEnds,
		OutputDrained:      pipes.outputDrained,
		OutputDrainTimeout: h.cfg.Grace + time.Second,
	})
	pipes.drainAndClose(h.cfg.Grace + time.Second)
	p.stdout.flush()
	p.stderr.flush()
	return err
}

// gracePeriodFor is how long the program has to end: none, when another attempt of the job
// may run.
func gracePeriodFor(cause error, grace time.Duration) time.Duration {
	if errors.Is(cause, agent.ErrLeaseLost) || errors.Is(cause, agent.ErrDropped) {
		return 0
	}
	return grace
}

// buildResult makes the result or the failure.
func (h *execHandler) buildResult(ctx context.Context, payload *execPayload, p *execProcess) (job.JSON, error) {
	if alive := p.exitStatus.UnkillableProcesses; len(alive) > 0 {
		names := strings.Join(alive, ", ")
		p.job.Line("error", "processes that the program started cannot be killed and live on: "+names)
		h.cfg.Log.Error("processes of a program cannot be killed and live on", "processes", names, "job_id", int64(p.job.ID), "fence", uint64(p.job.Fence))
	}
	if p.exitStatus.SupervisorLost {
		text := "the process " + supervise.ProcessTitle + " that looked after the program has been killed; "
		switch {
		case p.exitStatus.MayHaveOrphans:
			text += "what the program had started may live on, and could not be looked for"
		case len(p.exitStatus.UnkillableProcesses) > 0:
			text += "what the agent could not kill lives on: " + strings.Join(p.exitStatus.UnkillableProcesses, ", ")
		default:
			text += "the agent has killed the program and all that it had started"
		}
		h.cfg.Log.Error("the supervisor of a program has been killed", "job_id", int64(p.job.ID), "fence", uint64(p.job.Fence), "outcome", text)
		return nil, &agent.Error{Kind: "unsupervised", Message: p.failureMessage(text)}
	}
	// A caller that is too slow for its timeout has not got all the output.
	if cause := context.Cause(ctx); p.exitStatus.Stopped || cause != nil && p.job.IsCall() {
		switch {
		case errors.Is(cause, errPayloadTimeout):
			return nil, &agent.Error{Kind: "timeout", Message: p.failureMessage(errPayloadTimeout.Error())}
		case errors.Is(cause, agent.ErrTimeout) && p.stderr.lastLines() != "":
			return nil, &agent.Error{Message: p.stderr.lastLines()}
		}
		return nil, fmt.Errorf("the program was stopped: %w", cause)
	}
	if p.exitStatus.KilledLeftoverChildren {
		p.job.Line("warn", "the program has ended, but left others behind; they were killed")
	}
	if p.exitStatus.Code != 0 && supervise.OutOfMemory(p.cgroupPath) {
		return nil, &agent.Error{Kind: "out_of_memory", Message: p.failureMessage("it was killed because it needs more memory than its limit of " + payload.Limits.Memory.String()), ExitCode: &p.exitStatus.Code}
	}
	if p.exitStatus.Code != 0 {
		return nil, &agent.Error{Kind: "exit", Message: p.failureMessage(describeExit(p.exitStatus)), ExitCode: &p.exitStatus.Code}
	}
	out := execResult{}
	if len(payload.Outputs) > 0 {
		files, err := p.workdir.collectOutputs(payload.Outputs)
		if err != nil {
			return nil, err
		}
		out.Files = files
	}
	return out.encodeToFit(h.cfg.MaxOutput, p.stdout, p.stderr)
}

// failureMessage is the message of one: the last words of the program, then how it ended.
func (p *execProcess) failureMessage(exitText string) string {
	if last := p.stderr.lastLines(); last != "" {
		return last + "\n" + exitText
	}
	return exitText
}

// encodeToFit makes the result, with less output when it would become too large by the
// escapes of JSON, or by the files.
func (r execResult) encodeToFit(maxBytes int, stdout, stderr *outputCapture) (job.JSON, error) {
	for {
		var b bytes.Buffer
		enc := json.NewEncoder(&b)
		enc.SetEscapeHTML(false)
		r.Stdout, r.Stderr = stdout.truncatedText(maxBytes), stderr.truncatedText(maxBytes)
		err := enc.Encode(r)
		if err != nil || b.Len() <= job.MaxPayloadBytes {
			return bytes.TrimSuffix(b.Bytes(), []byte("\n")), err
		}
		if maxBytes < 1<<10 {
			return nil, newHandlerError("too_large", "the outputs have more than the %s that a result may have", Size(job.MaxPayloadBytes))
		}
		maxBytes /= 2
	}
}
