package simulation

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/schema"
	"github.com/orrery-io/orrery/internal/testing/treetest"
	"github.com/orrery-io/orrery/sdk/go/agent"
)

// A checkedScenario sends requests and checks their effects. Unlike the generators in scenarios_test.go, it can read
// responses, and never runs in a random episode. Each release freezes its log with a hash of every entry, so write
// one for each field or branch of apply that a cluster version adds.
type checkedScenario func(*scenarioRun)

// checkedScenarios lists the scenarios by subject. A subject's scenarios run in order on one cluster.
var checkedScenarios = map[string][]checkedScenario{
	"child-retries": {retryChildOfWaitingParent, retryChildOfCompletedParent, retryChildOfFailedParent, retryParentAfterItsChild, retryChildrenInBulk},
	"declarations": {
		failEarlyJobWithoutOrderingKey, warnEarlyJobWithoutUnique, keepBacklogRunning, repeatRequestAcrossDeployment,
		followDeclarationInSchedule, deleteDeclaration, delayEarlyJob,
	},
	"declared-options":   {takeEveryOptionInSchedule, rejectDeclaredDuplicates, blockTickByDeclaredKey, rerouteToDeclaredTask, denyDeclaredFailureHandler},
	"enrollments":        {changeEnrollmentByKey},
	"hand-backs":         {handBackOptions, handBackInvalidOption, handBackCancelledJob, handBackAfterLostAttempt, handBackDisplacingKey},
	"jobs":               {editPayload, replacePayload, retryWithoutDependency, pruneEmptyQueue, loseAgentOfScheduledCommand},
	"kept-keys":          {releaseKeptKeys, retryKeyKeeperOfSchedule, deleteScheduleDuringRollback},
	"locks":              {shareLockWithChild, shareLockThroughRuns, shareLockThroughStepJob, releaseLockWhileWaiting, keepLockAfterUnknownOutcome},
	"ordering":           {changeOrderedJobs, cancelOrderedJobsInBulk, holdOrderedJob, orderJobsFromEveryRoute, skipDeniedCallback, rejectOrderedChildren, retryChildWithAnotherKey},
	"output":             {replaceOutputFromStep, stopOutputAtRawBytes, replaceOutputTwice, evictOldOutput, deleteOutputAndLog, sendAfterResult, trimOutput},
	"pauses":             {keepLongerPause, drainDuringTimedCordon},
	"pins":               {retryPinnedJobFromFirstStep},
	"rates":              {resumeUnderRateLimit, payRateForNewStarts},
	"resources":          {takeResourcesFromEverySource},
	"runs":               {signalOneWait, delayRetryOfCall, retryRejectedEvents},
	"saga-cancellations": {cancelDuringSagaStep, replayBeforeRollback, forceCancelRollback, interruptCaughtRollback, cleanUpAroundSaga},
	"saga-effects":       {judgeFailedSteps, judgeFailedRuns, retryAfterOutage, reopenFinishedSaga},
	"saga-outcomes": {
		endAfterRollback, listDoubts, rejectSagaRequests, repeatSagaMessages, resumeAfterCaughtError, failChildSagas, skipSagasInBulk,
	},
	"sagas": {rollBackFailedSaga, rollBackCancelledSaga, resumeStoppedRollback, decideSaga, continueAfterRollback, keepKeysForChild},
	"steps": {promoteWaitingJobs, retryDivergedJobs, retryWaitingJobFromStep, continueAfterRace},
}

func TestCheckedScenarios(t *testing.T) {
	t.Parallel()
	for subject, list := range checkedScenarios {
		t.Run(subject, func(t *testing.T) {
			t.Parallel()
			runCheckedScenarios(t, list...)
		})
	}
}

// runCheckedScenarios runs scenarios on a new standalone node, and returns its log.
func runCheckedScenarios(t *testing.T, list ...checkedScenario) (log []*logRecord) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		time.Sleep(time.Until(time.Date(2027, time.January, 1, 0, 0, 0, 0, time.UTC))) // the first ID depends on the date
		s := &scenarioRun{episode: newEpisode(t, 0)}
		if schema.NewestSupportedVersion > 1 { // with a token, the IDs start at a large number, which version 1 cannot store
			s.adminToken = "the-admin-token-of-the-checked-scenarios"
		}
		s.addHandlers = func(a *agent.Agent) {
			s.handleTasks(a)
			s.handleScripts(a)
		}
		s.startCluster(1)
		defer s.stop()
		s.startAgent(mainAgent)
		s.startAgent(rawAgent)
		time.Sleep(time.Second)

		for _, scenario := range list {
			scenario(s)
			s.wantStarts("")
		}
		s.checkState()

		log = s.log.records
		if !t.Failed() {
			checkReplicas(t, 0, log)
		}
	})
	return log
}

// scenarioRun is the episode of a checked scenario.
type scenarioRun struct {
	*episode

	brokenTasks sync.Map // the names of the tasks that fail permanently
	scripts     sync.Map // by payload
	scriptCount int

	startsMu sync.Mutex
	starts   []string
}

// handleTasks registers the handler of tasks. A task is a job whose type is "task" or starts with "task.". Its name is
// its payload if that is a string, and otherwise its type.
func (s *scenarioRun) handleTasks(a *agent.Agent) {
	run := func(_ context.Context, j *agent.Job[any]) (int, error) {
		name, _ := j.Args.(string)
		name = cmp.Or(name, j.Type)
		s.noteStart(name)
		if _, isBroken := s.brokenTasks.Load(name); isBroken {
			return 0, agent.Permanent(fmt.Errorf("%s is broken", name))
		}
		return j.PayloadVersion, nil
	}
	agent.Handle(a, "task", run)
	agent.Handle(a, "task.*", run)
}

func (s *scenarioRun) breakTasks(names ...string) {
	for _, name := range names {
		s.brokenTasks.Store(name, true)
	}
}

func (s *scenarioRun) repairTasks() { s.brokenTasks.Clear() }

func (s *scenarioRun) noteStart(name string) {
	s.startsMu.Lock()
	defer s.startsMu.Unlock()
	s.starts = append(s.starts, name)
}

func (s *scenarioRun) takeStarts() []string {
	s.startsMu.Lock()
	defer s.startsMu.Unlock()
	starts := s.starts
	s.starts = nil
	return starts
}

// wantStarts checks the names of the tasks that have started since the last check.
func (s *scenarioRun) wantStarts(want string) {
	s.t.Helper()
	if got := strings.Join(s.takeStarts(), " "); got != want {
		s.t.Errorf("the tasks %q started, want %q", got, want)
	}
}

// wantStartsInAnyOrder is like wantStarts for concurrent tasks. List them alphabetically.
func (s *scenarioRun) wantStartsInAnyOrder(want string) {
	s.t.Helper()
	if got := strings.Join(slices.Sorted(slices.Values(s.takeStarts())), " "); got != want {
		s.t.Errorf("the tasks %q started, want %q", got, want)
	}
}

// startExtraAgent starts an agent with the handlers that register adds, and waits for it to connect.
func (s *scenarioRun) startExtraAgent(id string, register func(*agent.Agent)) {
	s.startGoAgent(agent.Config{ID: id, Slots: 4}, register)
	time.Sleep(time.Second)
}

// settleTime is how long a scenario waits after a request, so that the work which it made ready can finish.
const settleTime = 500 * time.Millisecond

// request sends a request that must succeed, and waits for its effects.
func (s *scenarioRun) request(method, path string, body any) response {
	s.t.Helper()
	w := s.send(operation{MethodOrAction: method, Path: path, Body: encodeJSON(body)})
	if !w.ok() {
		s.t.Fatalf("%s %s returned %d: %s", method, path, w.Code, w.Body)
	}
	time.Sleep(settleTime)
	return w
}

func (s *scenarioRun) post(path string, body any) {
	s.t.Helper()
	s.request(http.MethodPost, path, body)
}

func (s *scenarioRun) put(path string, body any) {
	s.t.Helper()
	s.request(http.MethodPut, path, body)
}

func (s *scenarioRun) putWorkflow(name string, steps ...jsonObject) {
	s.t.Helper()
	s.put("/v1/workflows/"+name, jsonObject{"workflow": name, "steps": steps})
}

// wantRejection checks that a POST request fails with the given error code.
func (s *scenarioRun) wantRejection(path string, body any, code string) {
	s.t.Helper()
	w := s.send(operation{MethodOrAction: http.MethodPost, Path: path, Body: encodeJSON(body)})
	if w.ok() || !strings.Contains(w.Body.String(), `"`+code+`"`) {
		s.t.Errorf("POST %s returned %d: %s, want the error %s", path, w.Code, w.Body, code)
	}
}

// resource identifies a job, run, batch or bulk operation.
type resource struct {
	id   job.ID
	path string
}

func newResource(collection string, id job.ID) resource {
	return resource{id: id, path: fmt.Sprintf("/v1/%s/%d", collection, id)}
}

// create sends a POST request that creates a member of the collection.
func (s *scenarioRun) create(collection, path string, body any) resource {
	s.t.Helper()
	var created struct{ ID job.ID }
	if err := json.Unmarshal(s.request(http.MethodPost, path, body).Body.Bytes(), &created); err != nil {
		s.t.Fatalf("decode POST %s: %v", path, err)
	}
	return newResource(collection, created.ID)
}

func (s *scenarioRun) submit(submission jsonObject, options ...jsonObject) resource {
	s.t.Helper()
	return s.create("jobs", "/v1/jobs", withFields(submission, options...))
}

func (s *scenarioRun) startRun(workflow string) resource {
	s.t.Helper()
	return s.create("runs", "/v1/workflows/"+workflow+"/runs", nil)
}

// runOperation starts a bulk operation and waits for it.
func (s *scenarioRun) runOperation(action string, filter jsonObject) resource {
	s.t.Helper()
	op := s.create("operations", "/v1/operations", jsonObject{"action": action, "filter": filter})
	s.request(http.MethodGet, op.path+"?wait=1m", nil)
	return op
}

// list returns the members of a collection that match a query, oldest first. There must be n of them.
func (s *scenarioRun) list(collection, query string, n int) (found []resource) {
	s.t.Helper()
	for _, item := range listAll[struct{ ID job.ID }](s.episode, "", "/v1/"+collection+"?"+query, collection) {
		found = append(found, newResource(collection, item.ID))
	}
	if len(found) != n {
		s.t.Fatalf("%d %s match %s, want %d", len(found), collection, query, n)
	}
	slices.SortFunc(found, func(a, b resource) int { return cmp.Compare(a.id, b.id) })
	return found
}

// child returns the child job at an index of a step.
func (s *scenarioRun) child(parent resource, step string, index int) resource {
	s.t.Helper()
	children := listAll[job.Child](s.episode, "", parent.path+"/children?step="+step, "children")
	if index >= len(children) {
		s.t.Fatalf("step %s of job %d has only %d children", step, parent.id, len(children))
	}
	return newResource("jobs", children[index].ID)
}

// want checks some of the fields in the response to a GET request; see hasFields.
func (s *scenarioRun) want(path string, fields jsonObject) {
	s.t.Helper()
	var got any
	s.get("", path, &got)
	if !hasFields(got, fields) {
		s.t.Errorf("GET %s returned %s, want %s", path, encodeJSON(got), encodeJSON(fields))
	}
}

func (s *scenarioRun) wantState(state string, resources ...resource) {
	s.t.Helper()
	for _, r := range resources {
		s.want(r.path, jsonObject{"state": state})
	}
}

// containing matches a value whose JSON encoding contains the string.
type containing string

// hasFields reports whether the decoded JSON value got matches want. An object may have further fields, and nil
// matches a missing field.
func hasFields(got, want any) bool {
	switch want := want.(type) {
	case containing:
		return strings.Contains(encodeJSON(got), string(want))
	case jsonObject:
		object, ok := got.(jsonObject)
		for name, value := range want {
			ok = ok && hasFields(object[name], value)
		}
		return ok
	}
	return encodeJSON(got) == encodeJSON(want)
}

// newTask returns the submission of a task; see handleTasks.
func newTask(name string) jsonObject { return jsonObject{"type": "task", "payload": name} }

// newBulkTask returns the submission of a task that waits while the queue "bulk" is paused.
func newBulkTask(name string) jsonObject {
	return withFields(newTask(name), jsonObject{"queue": "bulk"})
}

// newProgram returns the submission of a job that runs durable steps; see package server/stepstest.
func newProgram(steps ...jsonObject) jsonObject {
	return jsonObject{"type": treetest.JobType, "payload": jsonObject{"steps": steps}}
}
