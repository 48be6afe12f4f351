package simulation

import (
	"net/http"
	"time"
)

// releaseKeptKeys checks that a cancelled job keeps its key until its last child has stopped, or an operator frees it.
func releaseKeptKeys(s *scenarioRun) {
	key := jsonObject{"ordering_key": "kept"}
	parent := s.submitChildren(key, scriptOf(blockFor(6*time.Second)), scriptOf(blockFor(3*time.Second)))
	s.submit(newTask("next"), key)
	s.cancel(parent)
	s.want(parent.path, jsonObject{"state": "cancelled", "keeps_keys_for": s.child(parent, "children", 1).id})
	s.runOperation("delete", key)
	time.Sleep(2 * time.Second)
	s.want(parent.path, jsonObject{"keeps_keys_for": s.child(parent, "children", 0).id})
	s.wantStarts("")
	time.Sleep(3 * time.Second)
	s.wantStarts("next")

	parent = s.submitChildren(key, scriptOf(blockFor(4*time.Second)))
	s.submit(newTask("next"), key)
	s.cancel(parent)
	s.wantStarts("")
	s.forceCancel(parent)
	s.wantStarts("next")
	time.Sleep(4 * time.Second)
}

// retryKeyKeeperOfSchedule checks that a retried job which keeps a key precedes the waiting work of its schedule.
func retryKeyKeeperOfSchedule(s *scenarioRun) {
	child := scriptTask.With(s.addScript(scriptOf(blockFor(8 * time.Second))))
	template := jsonObject{"type": scriptTask.Type, "payload": s.addScript(scriptOf(childStep("child", child))), "ordering_key": "turns", "expires_in": "1h"}
	s.put("/v1/schedules/turns", jsonObject{"expressions": "@yearly", "overlap": "queue_one", "template": template})
	s.post("/v1/schedules/turns/run", nil)
	s.post("/v1/schedules/turns/run", nil)
	ticks := s.list("jobs", "schedule=turns", 2)

	s.cancel(ticks[0])
	s.post(ticks[0].path+"/retry", nil)
	time.Sleep(40 * time.Second)
	s.wantState("completed", ticks...)
}

// deleteScheduleDuringRollback checks that a rollback which waits for its turn outlives its schedule.
func deleteScheduleDuringRollback(s *scenarioRun) {
	template := jsonObject{"type": scriptTask.Type, "payload": s.addScript(scriptOf(inSaga(charge, awaitGo)))}
	s.put("/v1/schedules/orders", jsonObject{"expressions": "@yearly", "overlap": "queue_one", "template": template})
	s.post("/v1/schedules/orders/run", nil)
	s.post("/v1/schedules/orders/run", nil)
	ticks := s.list("jobs", "schedule=orders", 2)
	s.forceCancel(ticks[0])
	s.post(ticks[0].path+"/rollback", nil)
	s.wantStarts("")

	s.request(http.MethodDelete, "/v1/schedules/orders", nil)
	s.wantStarts("refund")
	s.cancel(ticks[1])
	s.wantStarts("refund")
	s.wantState("cancelled", ticks...)
}
