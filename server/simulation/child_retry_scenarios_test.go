package simulation

import "net/http"

func retryChildOfWaitingParent(s *scenarioRun) {
	s.post("/v1/queues/bulk/pause", nil)
	s.breakTasks("a")
	children := []jsonObject{newTask("a"), newBulkTask("b"), newBulkTask("c"), newBulkTask("d"), newBulkTask("e")}
	parent := s.submit(newProgram(jsonObject{"name": "all", "map": children}))
	a, b, c, d := s.child(parent, "all", 0), s.child(parent, "all", 1), s.child(parent, "all", 2), s.child(parent, "all", 3)
	s.post(c.path+"/pause", nil)
	s.post(s.child(parent, "all", 4).path+"/cancel", nil)
	s.breakTasks("b", "d")
	s.post("/v1/queues/bulk/resume", nil)
	s.wantStartsInAnyOrder("a b d")

	// The step has recorded the error of a, and must report that of b instead.
	s.repairTasks()
	s.post(a.path+"/retry", nil)
	s.post(c.path+"/resume", nil)
	s.wantStarts("a c")
	s.want(parent.path, jsonObject{"state": "failed", "error": containing("b is broken")})
	s.wantRejection(b.path+"/retry", nil, "job_owned_by_parent")

	s.request(http.MethodDelete, d.path, nil)
	s.post(parent.path+"/retry", jsonObject{"from": "all"})
	s.wantStartsInAnyOrder("a b c d e")
	s.wantState("completed", parent)
	s.wantState("cancelled", b)
}

func retryChildOfCompletedParent(s *scenarioRun) {
	s.breakTasks("caught")
	parent := s.submit(newProgram(jsonObject{"name": "child", "invoke": newTask("caught"), "catch": true}))
	child := s.child(parent, "child", 0)

	s.repairTasks()
	s.post(child.path+"/retry", nil)
	s.wantStarts("caught caught")
	s.wantState("completed", child)
	s.want(parent.path, jsonObject{"state": "completed", "result": []string{"failed"}})
}

// retryChildOfFailedParent checks that a retry from a child's step also resumes the parent that has given up.
func retryChildOfFailedParent(s *scenarioRun) {
	s.breakTasks("grandchild")
	middle := newProgram(jsonObject{"name": "inner", "invoke": newTask("grandchild")})
	parent := s.submit(newProgram(jsonObject{"name": "outer", "invoke": middle}))
	child := s.child(parent, "outer", 0)
	s.wantState("failed", parent, child)
	s.wantRejection(s.child(child, "inner", 0).path+"/retry", nil, "job_owned_by_parent")

	s.repairTasks()
	s.post(child.path+"/retry", jsonObject{"from": "inner"})
	s.wantStarts("grandchild grandchild")
	s.wantState("completed", parent, child)
}

// retryParentAfterItsChild checks that a step which runs again takes the outcome of a child that was retried on its own.
func retryParentAfterItsChild(s *scenarioRun) {
	s.breakTasks("alone")
	parent := s.submit(newProgram(jsonObject{"name": "child", "invoke": newTask("alone"), "catch": true}, jsonObject{"name": "wait", "signal": "go"}))
	s.repairTasks()
	s.post(s.child(parent, "child", 0).path+"/retry", nil)
	s.wantStarts("alone alone")

	s.post(parent.path+"/cancel", nil)
	s.post(parent.path+"/retry", jsonObject{"only": "child"})
	s.post(parent.path+"/signals/go", "sent")
	s.want(parent.path, jsonObject{"state": "completed", "result": []any{0, "sent"}})
}

// retryChildrenInBulk checks that a bulk retry includes only the children that a parent waits for.
func retryChildrenInBulk(s *scenarioRun) {
	child := func(name string) jsonObject { return jsonObject{"type": "task.child", "payload": name} }
	filter := jsonObject{"type": "task.child"}
	s.post("/v1/queues/bulk/pause", nil)
	s.breakTasks("abandoned", "awaited")
	completed := s.submit(newProgram(jsonObject{"name": "child", "invoke": child("abandoned"), "catch": true}))
	waiting := s.submit(newProgram(jsonObject{"name": "all", "map": []jsonObject{child("awaited"), newBulkTask("slow")}}))
	s.wantStarts("abandoned awaited")

	s.wantRejection("/v1/dead-letters/retry", jsonObject{"filter": filter, "payload": "edited"}, "job_owned_by_parent")
	s.post("/v1/dead-letters/retry", jsonObject{"filter": filter})
	s.wantStarts("awaited")
	s.repairTasks()
	s.runOperation("retry", filter)
	s.wantStarts("awaited")

	s.post("/v1/queues/bulk/resume", nil)
	s.wantStarts("slow")
	s.wantState("completed", waiting)
	s.wantState("failed", s.child(completed, "child", 0))
}
