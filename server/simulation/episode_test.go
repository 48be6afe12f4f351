package simulation

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"net/http"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/sdk/go/agent"
	"github.com/orrery-io/orrery/server"
	"github.com/orrery-io/orrery/server/simtest"
)

// operation is one operation of an episode.
//
// Operations are generated before the episode starts, so Path, Body and Token use placeholders:
//
//	@job:N, @run:N, @batch:N, @operation:N  the Nth most recent ID of that kind in the namespace
//	@token:N, @tokenid:N                    the Nth most recent API token, or its ID
//	@jointoken:N, @jointokenid:N            the Nth most recent join token, or its ID
//	@watchtokenid:N                         the ID of the Nth most recent watch token
//	@webhook:0                              the URL of the alertReceiver
//	@time:N                                 the time N seconds from now
//	@fill:N                                 N bytes of text
type operation struct {
	// MethodOrAction is an HTTP method or one of the actions below.
	MethodOrAction string `json:"do"`
	Path           string `json:"path,omitempty"`
	Body           string `json:"body,omitempty"`
	Namespace      string `json:"namespace,omitempty"`
	RequestID      string `json:"request_id,omitempty"`
	// Token is the request's bearer token. A request without one has every permission.
	Token string `json:"token,omitempty"`
	// Async makes the episode continue without waiting for the response.
	Async bool `json:"async,omitempty"`
	// MustSucceed makes a response other than 2xx fail the test.
	MustSucceed bool `json:"must,omitempty"`
	// SlowBody makes the client pause for Duration before it sends the last byte of Body.
	// BrokenBody makes it disconnect instead of sending that byte.
	SlowBody   bool `json:"slow,omitempty"`
	BrokenBody bool `json:"broken,omitempty"`

	// Node selects the target of a request or fault among the running nodes. Zero is the leader.
	Node       int           `json:"node,omitempty"`
	Agent      string        `json:"agent,omitempty"`
	Duration   time.Duration `json:"for,omitempty"`
	BackupsAgo int           `json:"n,omitempty"`
}

// The operations that are not requests.
const (
	doSleep      = "sleep"      // let time pass
	doSuspend    = "suspend"    // stop the leader's services on a standalone node for Duration
	doRestart    = "restart"    // stop all nodes for Duration, while the agents keep running
	doOutage     = "outage"     // stop the nodes and the agents for Duration, which is a cheap way to skip virtual time
	doAudit      = "audit"      // check the invariants and take a backup
	doRestore    = "restore"    // restore the backup that BackupsAgo selects; Path is the query string
	doStartAgent = "start"      // start Agent unless it is running
	doStopAgent  = "stop"       // stop Agent gracefully
	doKillAgent  = "kill"       // stop Agent without letting it notify the server
	doDisconnect = "disconnect" // close the connection of Agent, which then reconnects

	doTransfer  = "transfer"   // transfer leadership
	doCrash     = "crash"      // kill Node
	doStopNode  = "stop-node"  // stop Node gracefully
	doIsolate   = "isolate"    // cut Node off from the other nodes
	doCut       = "cut"        // block the traffic from Node to one other node
	doDelay     = "delay"      // delay each packet by up to Duration
	doEndFaults = "end-faults" // repair the network and start the nodes that are down

	doRollout         = "rollout"   // start the rollout in Body on the fleet
	doTerminate       = "terminate" // terminate the fleet's rollouts that need an approval
	doApply           = "apply"     // send the apply request in Body
	doSwapSecretsKeys = "swap-keys" // encrypt secrets with the other key after the next restart
)

// episode executes operations against one cluster. It runs in a synctest bubble.
type episode struct {
	t           *testing.T
	dir         string
	cluster     *simtest.Cluster
	nodes       []*node
	faulty      bool // there has been a fault since the cluster last healed
	suspensions chan chan struct{}
	log         *recordedLog // set it to nil to turn recording off
	client      *http.Client
	adminToken  string // if set, the nodes require it, and IDs do not start at 1
	agents      map[string]*simulatedAgent
	addHandlers func(*agent.Agent) // if set, registers further handlers on each agent
	backupPaths []string           // oldest first
	backupTo    string             // the directory of the continuous backup, if any
	// definitionCheckedRuns records the runs that checkDefinition has already verified.
	definitionCheckedRuns  map[job.ID]bool
	schedulerMaxGroupBytes int  // the scheduler's budget for groups of pending jobs, or zero for the default
	secretsKeysSwapped     bool // selects the order of the keys in the secrets key file
	tracing                server.TracingConfig
	asyncRequestWG         sync.WaitGroup
	operationIndex         atomic.Int64 // line number of the current operation in the saved case's operations file
	failureCount           atomic.Int64

	rollouts      []*rollout // those that have not been checked
	ledger        commandLedger
	receiver      alertReceiver
	checkedExport string // the last export that had no diff
	pendingApply  *pendingApply

	mu          sync.Mutex
	seenIDs     map[seenIDsKey][]job.ID // in the order in which responses returned them
	credentials map[string][]string     // tokens and their IDs by placeholder name, oldest first
}

type seenIDsKey struct{ namespace, kind string }

func newEpisode(t *testing.T, seed uint64) *episode {
	e := &episode{
		t: t, dir: t.TempDir(), cluster: simtest.New(t, seed), suspensions: make(chan chan struct{}), agents: map[string]*simulatedAgent{},
		definitionCheckedRuns: map[job.ID]bool{}, seenIDs: map[seenIDsKey][]job.ID{}, credentials: map[string][]string{},
	}
	e.log = &recordedLog{dir: e.dir, failTest: e.failf, highestRevisionByJob: map[job.ID]uint64{}, terminations: newTerminationChecker(), children: newChildChecker(), approvals: approvalUses{}, outcomes: outcomeCounts{}}
	transport := e.cluster.Host.Transport()
	transport.DisableCompression = true
	transport.IdleConnTimeout = time.Second // otherwise, a node could close an idle connection just as a request is sent
	e.client = &http.Client{Transport: transport}
	e.ledger.executions = map[commandKey][]execution{}
	e.receiver.failf, e.receiver.countsByID = e.failf, map[string]int64{}
	e.credentials["webhook"] = []string{e.cluster.Net.Host(receiverIP).StartServer(t, &e.receiver).URL}
	if seed%3 == 0 {
		e.tracing.Exporter = spanChecker{e}
	}
	if seed%2 == 1 {
		e.schedulerMaxGroupBytes = 8 << 10 // a tiny budget, so that the scheduler spills most groups to the database
	}
	return e
}

// failf fails the test. Any goroutine may call it. The episode stops after the current operation.
func (e *episode) failf(format string, args ...any) {
	if e.failureCount.Add(1) <= 5 {
		e.t.Errorf("operation %d: %.3000s", e.operationIndex.Load(), fmt.Sprintf(format, args...))
	}
}

func (e *episode) run(nodes int, ops []operation) {
	e.backupTo = e.t.TempDir()
	e.startCluster(nodes)
	defer e.stop()
	for _, o := range ops {
		if e.operationIndex.Add(1)%readCheckInterval == 0 {
			e.checkReads()
		}
		if *flagTraceOps {
			text, _ := json.Marshal(o)
			fmt.Printf("%d %s %.1000s\n", e.operationIndex.Load(), time.Now().UTC().Format("15:04:05.000"), text)
		}
		if e.execute(o); e.failureCount.Load() > 0 {
			return
		}
	}
	e.checkStateAndBackUp()
	if e.failureCount.Load() == 0 {
		e.checkLiveness()
	}
	if e.failureCount.Load() == 0 {
		e.checkTerminatedRuns()
		e.checkState()
		e.checkArchive()
	}
}

// stop stops the agents and the nodes.
func (e *episode) stop() {
	for _, a := range e.agents {
		a.stopAndWait()
	}
	e.stopNodes()
	e.asyncRequestWG.Wait()
}

func (e *episode) execute(o operation) {
	switch o.MethodOrAction {
	case doSleep:
		time.Sleep(o.Duration)
	case doSuspend:
		e.whileSuspended(func() { time.Sleep(o.Duration) })
	case doRestart:
		e.stopNodes()
		time.Sleep(o.Duration)
		e.heal()
	case doOutage:
		e.stop()
		time.Sleep(o.Duration)
		e.heal()
	case doTransfer, doCrash, doStopNode, doIsolate, doCut, doDelay:
		e.injectFault(o)
	case doEndFaults:
		e.endFaults()
	case doRollout:
		e.startRollout(o)
	case doTerminate:
		e.terminateRollouts(o)
	case doApply:
		e.startApply(o)
	case doAudit:
		e.checkStateAndBackUp()
	case doRestore:
		e.restoreBackup(o.BackupsAgo, o.Path)
	case doSwapSecretsKeys:
		e.secretsKeysSwapped = !e.secretsKeysSwapped
	case doStartAgent:
		e.startAgent(o.Agent)
	case doStopAgent, doKillAgent, doDisconnect:
		if a := e.agents[o.Agent]; a != nil {
			a.injectFault(o.MethodOrAction)
		}
	default:
		o.Path, o.Body = e.expandPlaceholders(o.Namespace, o.Path), e.expandPlaceholders(o.Namespace, o.Body)
		o.Token = e.expandPlaceholders(o.Namespace, o.Token)
		if o.Async {
			e.sendAsync(o, func(w response) { e.collectIDs(o, w) })
		} else {
			w := e.send(o)
			if e.collectIDs(o, w); w.ok() && o.MethodOrAction != http.MethodGet {
				e.checkExportIfChanged()
			}
		}
	}
}

// response is the outcome of a request. If the connection failed, Code is zero and Body is the error.
type response struct {
	Code int
	Body *bytes.Buffer
}

func (w response) ok() bool { return w.Code/100 == 2 }

// send executes a request whose placeholders have been expanded.
func (e *episode) send(o operation) response { return e.roundTrip(o, e.newRequest(o)) }

func (e *episode) sendAsync(o operation, done func(response)) {
	r := e.newRequest(o)
	e.asyncRequestWG.Go(func() { done(e.roundTrip(o, r)) })
}

func (e *episode) newRequest(o operation) *http.Request {
	r, err := http.NewRequest(o.MethodOrAction, e.selectNode(o.Node).node.url()+o.Path, strings.NewReader(o.Body))
	if err != nil {
		panic(err)
	}
	if o.SlowBody && o.Body != "" {
		r.Body = newSlowBody(o)
	}
	switch {
	case strings.HasPrefix(o.Path, "/v1/cluster/restore"):
		r.Header.Set("Content-Type", "application/octet-stream")
	case o.Body != "":
		r.Header.Set("Content-Type", "application/json")
	}
	if o.Namespace != "" {
		r.Header.Set(job.NamespaceHeader, o.Namespace)
	}
	if token := cmp.Or(o.Token, e.adminToken); token != "" {
		r.Header.Set("Authorization", "Bearer "+token)
	}
	if o.RequestID != "" {
		r.Header.Set("Orrery-Request-Id", o.RequestID)
	}
	return r
}

func (e *episode) roundTrip(o operation, r *http.Request) response {
	w := response{Body: new(bytes.Buffer)}
	resp, err := e.client.Do(r)
	if err == nil {
		defer resp.Body.Close()
		w.Code = resp.StatusCode
		_, err = w.Body.ReadFrom(resp.Body)
	}
	if err != nil {
		w = response{Body: bytes.NewBufferString(err.Error())}
	}
	if *flagTraceOps {
		fmt.Printf("    %s %.100s: %d %.300q\n", o.MethodOrAction, o.Path, w.Code, w.Body)
	}
	if w.Code == http.StatusInternalServerError || o.MustSucceed && !w.ok() {
		e.failf("%s %.200s returned %d: %s", o.MethodOrAction, o.Path, w.Code, w.Body)
	}
	return w
}

// get decodes the response to a GET request that must succeed.
func (e *episode) get(namespace, path string, into any) {
	e.call(operation{MethodOrAction: http.MethodGet, Namespace: namespace, Path: path}, into)
}

// call decodes the response to a request that must succeed.
func (e *episode) call(o operation, into any) {
	o.MustSucceed = true
	if w := e.send(o); w.ok() {
		if err := json.Unmarshal(w.Body.Bytes(), into); err != nil {
			e.failf("decode %s %s: %v", o.MethodOrAction, o.Path, err)
		}
	}
}

// listAll fetches all pages of a list and returns the items in the named JSON field. The path must
// have a query string.
func listAll[T any](e *episode, namespace, path, field string) (all []T) {
	for cursor := ""; ; {
		var page map[string]json.RawMessage
		e.get(namespace, path+cursor, &page)
		var items []T
		if err := json.Unmarshal(page[field], &items); err != nil {
			e.failf("decode %s of GET %s: %v", field, path, err)
		}
		all = append(all, items...)
		next := bytes.Trim(page["next_cursor"], `"`)
		if len(next) == 0 {
			return all
		}
		cursor = "&cursor=" + string(next)
	}
}

var placeholderPattern = regexp.MustCompile(`"@(?:job|run|batch):\d+"|@[a-z]+:-?\d+`)

// expandPlaceholders replaces the placeholders in s. If a JSON string consists only of a job, run
// or batch placeholder, the quotes are removed too, so that the ID becomes a JSON number.
func (e *episode) expandPlaceholders(namespace, s string) string {
	if !strings.Contains(s, "@") {
		return s
	}
	return placeholderPattern.ReplaceAllStringFunc(s, func(match string) string {
		kind, number, _ := strings.Cut(strings.Trim(match, `"@`), ":")
		n, _ := strconv.Atoi(number)
		switch kind {
		case "time":
			return time.Now().Add(time.Duration(n) * time.Second).UTC().Format(time.RFC3339)
		case "fill":
			return strings.Repeat("x", n)
		}
		e.mu.Lock()
		defer e.mu.Unlock()
		if values := e.credentials[kind]; len(values) > 0 {
			return values[len(values)-1-n%len(values)]
		}
		ids := e.seenIDs[seenIDsKey{namespace, kind}]
		if len(ids) == 0 {
			return "1"
		}
		return ids[len(ids)-1-n%len(ids)].String()
	})
}

// collectIDs records the IDs in a response, so that placeholders in later operations can refer to
// them. List responses are included because they reveal the jobs and runs that the cluster created
// itself.
func (e *episode) collectIDs(o operation, w response) {
	e.collectCredentials(o, w)
	path, _, _ := strings.Cut(o.Path, "?")
	var kind string
	switch {
	case !w.ok():
		return
	case path == "/v1/jobs" || path == "/v1/jobs/batch":
		kind = "job"
	case strings.HasSuffix(path, "/runs") || strings.HasSuffix(path, "/runs/batch") || path == "/v1/rollouts":
		kind = "run"
	case path == "/v1/batches":
		kind = "batch"
	case path == "/v1/operations":
		kind = "operation"
	default:
		return
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	key := seenIDsKey{o.Namespace, kind}
	// Scan the body for "id" fields, which is much faster than decoding it. There are no false
	// matches, because payloads and metadata have no numeric "id" field.
	for rest, found := w.Body.Bytes(), true; found; {
		if _, rest, found = bytes.Cut(rest, []byte(`"id":`)); found {
			if id, err := strconv.ParseInt(string(rest[:max(0, bytes.IndexAny(rest, ",}"))]), 10, 64); err == nil {
				e.seenIDs[key] = append(e.seenIDs[key], job.ID(id))
			}
		}
	}
}
