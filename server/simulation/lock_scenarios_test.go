package simulation

import "time"

func withLock(key string) jsonObject {
	return jsonObject{"concurrency": []jsonObject{{"key": key, "limit": 1}}}
}

func shareLockWithChild(s *scenarioRun) {
	lock := withLock("family")
	s.put("/v1/types/task.locked", jsonObject{"defaults": lock})
	s.post("/v1/queues/bulk/pause", nil)
	child := withFields(newBulkTask("child"), jsonObject{"type": "task.locked"})
	parent := s.submit(newProgram(jsonObject{"name": "read"}, jsonObject{"name": "child", "invoke": child}), lock)
	s.submit(newTask("first-rival"), lock)
	s.wantStarts("")

	s.post(parent.path+"/cancel", nil)
	s.wantStarts("first-rival")

	s.post(parent.path+"/retry", nil)
	s.submit(newTask("second-rival"), lock)
	s.post("/v1/queues/bulk/resume", nil)
	s.wantStarts("child second-rival")
	s.wantState("completed", parent)
}

// shareLockThroughRuns checks that the jobs of a nested run get the lock and metadata of the job that waits for it.
func shareLockThroughRuns(s *scenarioRun) {
	lock := withLock("runs")
	s.putWorkflow("inner", withFields(jsonObject{"job": "task", "with": "first-step"}, lock), withFields(jsonObject{"job": "task", "with": "second-step", "queue": "bulk"}, lock))
	s.putWorkflow("outer", jsonObject{"workflow": "inner"})
	s.post("/v1/queues/bulk/pause", nil)
	program := newProgram(jsonObject{"name": "read"}, jsonObject{"name": "run", "invoke": jsonObject{"workflow": "outer"}})
	parent := s.submit(program, lock, jsonObject{"metadata": jsonObject{"tenant": "acme"}})
	s.submit(newTask("rival"), lock)
	s.wantStarts("first-step")
	s.list("jobs", "type=task&meta.tenant=acme", 2)

	s.post("/v1/queues/bulk/resume", nil)
	s.wantStarts("second-step rival")
	s.wantState("completed", parent)
}

// shareLockThroughStepJob checks that a lock reaches the child of a job that executes a workflow step.
func shareLockThroughStepJob(s *scenarioRun) {
	lock := withLock("step")
	s.put("/v1/types/task.nested", jsonObject{"defaults": lock})
	stepJob := newProgram(jsonObject{"name": "child", "invoke": jsonObject{"type": "task.nested"}})
	s.putWorkflow("middle", jsonObject{"job": stepJob["type"], "with": stepJob["payload"]})
	parent := s.submit(newProgram(jsonObject{"name": "read"}, jsonObject{"name": "run", "invoke": jsonObject{"workflow": "middle"}}), lock)
	s.wantStarts("task.nested")
	s.wantState("completed", parent)
}

func releaseLockWhileWaiting(s *scenarioRun) {
	lock := withLock("signal")
	waiting := s.submit(newProgram(jsonObject{"name": "read"}, jsonObject{"name": "wait", "signal": "go"}), lock)
	s.submit(newTask("rival"), lock)
	time.Sleep(5 * time.Second)
	s.wantStarts("rival")

	s.post(waiting.path+"/signals/go", nil)
	s.wantState("completed", waiting)
}

// keepLockAfterUnknownOutcome checks that a job with saved progress keeps its lock when its hold gives way to a backoff.
func keepLockAfterUnknownOutcome(s *scenarioRun) {
	lock := withLock("unknown")
	payload := jsonObject{"do": "step", "end": "unknown"}
	held := s.submit(jsonObject{"type": "work", "payload": payload, "retry": jsonObject{"backoff": "fixed", "initial": "1h"}}, lock)
	s.submit(newTask("rival"), lock)
	s.wantState("running", held)

	time.Sleep(10 * time.Second)
	s.wantState("scheduled", held)
	s.wantStarts("")

	s.post(held.path+"/cancel", nil)
	s.wantStarts("rival")
}
