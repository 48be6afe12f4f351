//go:build linux

package chaos

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/shared/ctxutil"
	"github.com/orrery-io/orrery/internal/shared/wire"
	"github.com/orrery-io/orrery/internal/testing/processtest"
	"github.com/orrery-io/orrery/sdk/go/client"
)

const (
	pushEndpointRole = "push-endpoint"
	pushFaults       = 30
	pushesPerFault   = 340
)

// pushPlans lists the payloads, which tell the endpoint how to respond, in the desired proportions.
var pushPlans = append(slices.Repeat([]string{"succeed"}, 40), "fail", "fail", "fail once", "fail once", "404 once", "login once")

// servePushEndpoint is the main function of the endpoint. Its output is a ledger that survives a
// kill: one line before it starts an attempt's work, and one before it responds.
func servePushEndpoint(context.Context) error {
	return http.ListenAndServe(os.Args[1], http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var m struct {
			Job struct {
				ID, Fence, Attempt int
				Payload            string
			}
		}
		if json.NewDecoder(r.Body).Decode(&m) != nil {
			return // the agent was killed
		}
		j, field := m.Job, "result"
		if j.Attempt == 1 || j.Payload == "fail" {
			switch j.Payload {
			case "404 once":
				http.Error(w, `{"error":"not found"}`, http.StatusNotFound)
				return
			case "login once":
				fmt.Fprint(w, "<html>Log in</html>")
				return
			case "fail", "fail once":
				field = "error"
			}
		}
		fmt.Println(j.ID, j.Fence, "start")
		time.Sleep(rand.N(60 * time.Millisecond))
		fmt.Println(j.ID, j.Fence, field)
		w.Header().Set("Content-Type", "application/json")
		fmt.Fprintf(w, `{%q:"%d/%d","permanent":%t}`, field, j.ID, j.Fence, j.Payload == "fail")
	}))
}

// pushRun pushes jobs while it kills the endpoint, the agent and the leader.
type pushRun struct {
	*harness
	rand         *rand.Rand
	client       *client.Client
	endpointAddr string
	agentEnv     []string
	running      map[string]*process // the endpoint and the agent
}

func runPushMode(t *testing.T, o runOptions) {
	h := newSDKHarness(t, o)
	h.logf("mode %s, seed %d, directory: %s", o.mode, o.seed, h.workDir)
	r := &pushRun{harness: h, rand: rand.New(rand.NewPCG(o.seed, 9003)), endpointAddr: processtest.FreeAddr(t), running: map[string]*process{}}
	r.client = newClient(client.Config{Addrs: h.shuffledAddrs(r.rand)})
	h.runPhases(t, 28, r.running, r.start, r.interruptJobs, r.checkOutcomes)
}

func (r *pushRun) start(ctx context.Context) (err error) {
	if r.agentEnv, err = r.agentCredentials(ctx, r.client); err != nil {
		return err
	}
	return errors.Join(r.restart(ctx, "endpoint"), r.restart(ctx, "agent"))
}

func (r *pushRun) restart(ctx context.Context, name string) (err error) {
	env, argv := []string{roleEnv + "=" + pushEndpointRole}, []string{os.Args[0], r.endpointAddr}
	switch name {
	case "leader":
		return r.restartLeader(ctx)
	case "agent":
		env, argv = r.agentEnv, []string{
			r.orreryBinary, "agent", "start", "--id", "pusher", "--slots", "32", "--push", "pushed=http://" + r.endpointAddr,
			"--addr", strings.Join(r.shuffledAddrs(r.rand), ","),
		}
	}
	r.running[name].kill()
	r.running[name], err = spawn(nil, name, filepath.Join(r.workDir, name+".log"), env, argv...)
	return err
}

// interruptJobs injects each fault while the endpoint works on a new batch. One job in four must run
// at most once.
func (r *pushRun) interruptJobs(ctx context.Context) error {
	victims := []string{"endpoint", "agent", "leader"}
	for _, n := range r.rand.Perm(pushFaults) {
		batch := make([]api.Submission, pushesPerFault)
		for i := range batch {
			batch[i] = api.Submission{Type: "pushed", Payload: pushPlans[r.rand.IntN(len(pushPlans))], Timeout: 3 * time.Second, MaxAttempts: 20}
			if i%4 == 0 {
				batch[i].MaxAttempts = 1
			}
		}
		submitted, err := r.client.SubmitBatch(ctx, batch, client.BatchOptions{Atomic: true})
		if err != nil {
			return err
		}
		trigger := submitted.Items[r.rand.IntN(pushesPerFault/2)].ID
		if !r.await(ctx, func() bool { return r.latestJob() >= trigger }) {
			return fmt.Errorf("the endpoint did not reach job %d", trigger)
		}
		victim := victims[n%len(victims)]
		r.faultCounts[victim]++
		r.debugLog.write("fault", victim)
		if err := r.restart(ctx, victim); err != nil {
			return err
		}
	}
	return nil
}

// await reports whether the condition became true within sdkWaitTimeout.
func (r *pushRun) await(ctx context.Context, done func() bool) bool {
	ctx, cancel := context.WithTimeout(ctx, sdkWaitTimeout)
	defer cancel()
	for !done() {
		if !ctxutil.Sleep(ctx, 20*time.Millisecond) {
			return false
		}
	}
	return true
}

// latestJob returns the job in the last line of the ledger, or zero.
func (r *pushRun) latestJob() (id job.ID) {
	_, _ = fmt.Sscan(lastLines(filepath.Join(r.workDir, "endpoint.log"), 1), &id)
	return id
}

// readLedger returns the entries of each attempt, such as "start;result;".
func (r *pushRun) readLedger() (map[job.ID]map[job.Fence]string, error) {
	text, err := os.ReadFile(filepath.Join(r.workDir, "endpoint.log"))
	ledger := map[job.ID]map[job.Fence]string{}
	for line := range strings.Lines(string(text)) {
		id, fence, entry := job.ID(0), job.Fence(0), ""
		if _, err := fmt.Sscan(line, &id, &fence, &entry); err != nil {
			continue // spawn marks each restart
		}
		if ledger[id] == nil {
			ledger[id] = map[job.Fence]string{}
		}
		ledger[id][fence] += entry + ";"
	}
	return ledger, err
}

func (r *pushRun) checkOutcomes(ctx context.Context) error {
	all := client.Filter{Types: []string{"pushed"}}
	unfinished := client.Filter{Types: all.Types, States: slices.DeleteFunc(slices.Clone(job.States), job.State.Terminal)}
	r.await(ctx, func() bool { // checkPushedJob reports the jobs that remain
		jobs, err := r.listJobs(ctx, r.nodes[0], unfinished)
		return err == nil && len(jobs) == 0
	})
	jobs, listErr := r.listJobs(ctx, r.nodes[0], all)
	ledger, err := r.readLedger()
	if err := errors.Join(listErr, err); err != nil {
		return err
	}
	states, claims := map[job.State]int{}, map[string]int{}
	for _, j := range jobs {
		states[j.State]++
		for _, a := range j.Attempts {
			claims[pushClaim(j, a)]++
		}
		if err := checkPushedJob(j, ledger[j.ID]); err != nil {
			r.debugLog.write("job", j)
			r.violations.add(28, "job %d with plan %s and ledger %v: %v", j.ID, j.Payload, ledger[j.ID], err)
		}
	}
	r.logf("%d jobs: %v; kills: %v; attempts: %v", len(jobs), states, r.faultCounts, claims)
	if len(jobs) != pushFaults*pushesPerFault {
		return fmt.Errorf("found %d jobs, want %d", len(jobs), pushFaults*pushesPerFault)
	}
	if claims["lost"] == 0 || claims["unknown"] == 0 {
		return errors.New("the kills interrupted no requests")
	}
	return nil
}

// pushClaim returns what the record of an attempt states about the endpoint's work.
func pushClaim(j *job.Job, a job.Attempt) string {
	receipt := fmt.Sprintf("%d/%d", j.ID, a.Fence)
	switch {
	case a.Outcome == job.OutcomeCompleted && string(j.Result) == `"`+receipt+`"`:
		return "result"
	case a.Outcome == job.OutcomeFailed && a.Error.Message == receipt:
		return "error"
	case a.Outcome == job.OutcomeTimedOut, a.Error != nil && strings.HasSuffix(a.Error.Message, "the outcome is unknown"):
		return "unknown"
	case a.Error != nil && a.Error.Kind == wire.KindNotReady && a.Error.HTTPStatus == http.StatusOK:
		return "login"
	}
	return a.Outcome.String()
}

// ledgerByClaim lists the ledger entries that make each claim true.
var ledgerByClaim = map[string][]string{
	"result":  {"start;result;"},
	"error":   {"start;error;"},
	"snoozed": {""},
	"login":   {""},
	"revoked": {""},
	"lost":    {"", "start;", "start;result;", "start;error;"},
	"unknown": {"", "start;", "start;result;", "start;error;"},
}

func checkPushedJob(j *job.Job, ledger map[job.Fence]string) error {
	claim, recorded := "", 0
	for _, a := range j.Attempts {
		if claim = pushClaim(j, a); !slices.Contains(ledgerByClaim[claim], ledger[a.Fence]) {
			return fmt.Errorf("fence %d is recorded as %s (%v)", a.Fence, claim, a.Error)
		}
		if ledger[a.Fence] != "" {
			recorded++
		}
	}
	want := "result"
	if string(j.Payload) == `"fail"` {
		want = "error"
	}
	switch {
	case len(ledger) > min(j.MaxAttempts, recorded+j.AttemptsDropped):
		return fmt.Errorf("ran %d times; %d are recorded and %d allowed", len(ledger), recorded, j.MaxAttempts)
	case !j.State.Terminal(), claim == "snoozed", (j.State == job.Completed) != (claim == "result"):
		return fmt.Errorf("is %s after the outcome %s", j.State, claim)
	case j.MaxAttempts > 1 && claim != want:
		return fmt.Errorf("ended with the outcome %s, want %s", claim, want)
	}
	return nil
}
