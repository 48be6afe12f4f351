package simulation

import (
	"bytes"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/sdk/go/agent"
	"github.com/orrery-io/orrery/server"
)

// operation is one operation of an episode.
//
// Operations are generated before the episode starts, so Path, Body and Token use placeholders:
//
//	@job:N, @run:N, @batch:N, @operation:N  the Nth most recent ID of that kind in the namespace
//	@token:N, @tokenid:N                    the Nth most recent API token, or its ID
//	@jointoken:N, @jointokenid:N            the Nth most recent join token, or its ID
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

	Agent      string        `json:"agent,omitempty"`
	Duration   time.Duration `json:"for,omitempty"`
	BackupsAgo int           `json:"n,omitempty"`
}

// The operations that are not requests.
const (
	doSleep      = "sleep"      // let time pass
	doFailover   = "failover"   // change the leader; the election takes Duration
	doRestart    = "restart"    // restart the server while the agents keep running
	doOutage     = "outage"     // stop the server and the agents for Duration, which is a cheap way to skip virtual time
	doAudit      = "audit"      // check the invariants and take a backup
	doRestore    = "restore"    // restore the backup that BackupsAgo selects; Path is the query string
	doStartAgent = "start"      // start Agent unless it is running
	doStopAgent  = "stop"       // stop Agent gracefully
	doKillAgent  = "kill"       // stop Agent without letting it notify the server
	doDisconnect = "disconnect" // close the connection of Agent, which then reconnects

	doSwapSecretsKeys = "swap-keys" // encrypt secrets with the other key after the server next starts
)

// episode executes operations against one cluster. It runs in a synctest bubble.
type episode struct {
	t           *testing.T
	dir         string
	raftLog     *fakeRaftLog
	currentNode atomic.Pointer[node]
	agents      map[string]*simulatedAgent
	addHandlers func(*agent.Agent) // if set, registers further handlers on each agent
	backupPaths []string           // oldest first
	// definitionCheckedRuns records the runs that checkDefinition has already verified.
	definitionCheckedRuns  map[job.ID]bool
	schedulerMaxGroupBytes int  // the scheduler's budget for groups of pending jobs, or zero for the default
	secretsKeysSwapped     bool // selects the order of the keys in the secrets key file
	tracing                server.TracingConfig
	asyncRequestWG         sync.WaitGroup
	operationIndex         atomic.Int64 // line number of the current operation in the saved case's operations file
	failureCount           atomic.Int64

	mu          sync.Mutex
	seenIDs     map[seenIDsKey][]job.ID // in the order in which responses returned them
	credentials map[string][]string     // tokens and their IDs by placeholder name, oldest first
}

type seenIDsKey struct{ namespace, kind string }

func newEpisode(t *testing.T, dir string, seed uint64) *episode {
	e := &episode{t: t, dir: dir, agents: map[string]*simulatedAgent{}, definitionCheckedRuns: map[job.ID]bool{}, seenIDs: map[seenIDsKey][]job.ID{}, credentials: map[string][]string{}}
	e.raftLog = &fakeRaftLog{dir: dir, failTest: e.failf, highestRevisionByJob: map[job.ID]uint64{}, terminations: newTerminationChecker(), rand: rand.New(rand.NewPCG(seed, 1))}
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

func (e *episode) run(ops []operation) {
	e.startNode()
	defer e.stopAndSettle()
	for _, o := range ops {
		e.operationIndex.Add(1)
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
	}
}

func (e *episode) stopAndSettle() {
	e.stopAll()
	time.Sleep(time.Hour) // lets the timeouts of abandoned connections expire
}

func (e *episode) stopAll() {
	e.asyncRequestWG.Wait()
	for _, a := range e.agents {
		a.stopAndWait()
	}
	e.currentNode.Load().stop()
}

func (e *episode) execute(o operation) {
	switch o.MethodOrAction {
	case doSleep:
		time.Sleep(o.Duration)
	case doFailover:
		e.currentNode.Load().consensus.failover(o.Duration)
		synctest.Wait()
	case doRestart:
		e.asyncRequestWG.Wait()
		e.currentNode.Load().stop()
		time.Sleep(o.Duration)
		e.startNode()
	case doOutage:
		e.stopAll()
		time.Sleep(o.Duration)
		e.startNode()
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
			e.asyncRequestWG.Go(func() { e.collectIDs(o, e.send(o)) })
		} else {
			e.collectIDs(o, e.send(o))
		}
	}
}

// send executes a request whose placeholders have been expanded.
func (e *episode) send(o operation) *httptest.ResponseRecorder {
	r, err := http.NewRequest(o.MethodOrAction, nodeURL+o.Path, strings.NewReader(o.Body))
	if err != nil {
		panic(err)
	}
	r.RemoteAddr = "127.0.0.1:1"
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
	if o.Token != "" {
		r.Header.Set("Authorization", "Bearer "+o.Token)
	}
	if o.RequestID != "" {
		r.Header.Set("Orrery-Request-Id", o.RequestID)
	}
	w := httptest.NewRecorder()
	e.currentNode.Load().apiHandler.ServeHTTP(w, r)
	if *flagTraceOps {
		fmt.Printf("    %s %.100s: %d %.300q\n", o.MethodOrAction, o.Path, w.Code, w.Body)
	}
	if w.Code == http.StatusInternalServerError || o.MustSucceed && w.Code/100 != 2 {
		e.failf("%s %.200s returned %d: %s", o.MethodOrAction, o.Path, w.Code, w.Body)
	}
	return w
}

// get decodes the response to a GET request that must succeed.
func (e *episode) get(namespace, path string, into any) {
	w := e.send(operation{MethodOrAction: http.MethodGet, Namespace: namespace, Path: path, MustSucceed: true})
	if w.Code != http.StatusOK {
		return
	}
	if err := json.Unmarshal(w.Body.Bytes(), into); err != nil {
		e.failf("decode GET %s: %v", path, err)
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
func (e *episode) collectIDs(o operation, w *httptest.ResponseRecorder) {
	e.collectCredentials(o, w)
	path, _, _ := strings.Cut(o.Path, "?")
	var kind string
	switch {
	case w.Code/100 != 2:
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
