package agentconn

import (
	"reflect"
	"strings"
	"testing"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/shared/wire"
	dto "github.com/prometheus/client_model/go"
)

// messagesOfEveryKind returns one message of each kind. Messages that refer to an attempt use job 1
// and fencing token 2.
func messagesOfEveryKind() []wire.Message {
	var all []wire.Message
	for i := range reflect.TypeFor[wire.Message]().NumField() {
		var m wire.Message
		field := reflect.ValueOf(&m).Elem().Field(i)
		field.Set(reflect.New(field.Type().Elem()))
		if id := field.Elem().FieldByName("Job"); id.IsValid() {
			id.Set(reflect.ValueOf(job.ID(1)))
			field.Elem().FieldByName("Fence").Set(reflect.ValueOf(job.Fence(2)))
		}
		if m.Log != nil {
			m.Log.Lines = []wire.LogLine{{Seq: 1, Text: "x"}}
		}
		if m.Step != nil {
			m.Step.Name, m.Step.Result = "x", job.JSON("1")
		}
		all = append(all, m)
	}
	return all
}

func TestEveryMessageKindIsRouted(t *testing.T) {
	t.Parallel()
	for _, m := range messagesOfEveryKind() {
		kind := m.Kind()
		runSynctestCase(t, kind.String(), func(t *testing.T) {
			s, l := newDetachedSession(wire.Msgpack)
			s.welcomeSent = true
			s.attempts.states = map[attemptKey]attemptState{{1, 2}: attemptRunning}
			f := s.hub.SubscribeLog(1)
			defer f.Close()

			r := s.handleMessages(t.Context(), []wire.Message{m, m})
			s.upstreamMu.Lock()
			s.sendBufferedLogs()
			s.upstreamMu.Unlock()

			if r != nil && r.code != "bye" {
				t.Errorf("the session was closed: %s", r.reason)
			}
			forwarded := strings.Contains(strings.Join(l.takeMessageSummaries(), "\n"), kind.String())
			if want := kind.Route()&wire.ToLeader != 0; forwarded != want {
				t.Errorf("forwarded to the leader: got %t, want %t", forwarded, want)
			}
			shown := len(f.C) > 0
			if want := kind == wire.KindLog || kind == wire.KindProgress; shown != want {
				t.Errorf("published to the log subscriber: got %t, want %t", shown, want)
			}
			if shown { // converting the update to a wire message and back must not change it
				u := <-f.C
				again := u.ToWireMessage()
				assertJSONEqual(t, "update", LogUpdateFromMessage(&again), u)
			}
			var responses []wire.Message
			ignored := 0.0
			if !forwarded && kind.Route()&(wire.ToCaller|wire.ToMessageSubscribers) == 0 {
				ignored = 2
				responses = []wire.Message{{Error: &wire.Error{
					Code: "unexpected_message", IgnoredMessageKind: kind.String(),
					Message: "the node ignored an unexpected " + kind.String() + " message",
				}}}
			}
			assertJSONEqual(t, "responses", s.sendQueue.msgs, responses)
			var counted dto.Metric
			if err := s.hub.metrics.unexpectedMessages.WithLabelValues(kind.String()).Write(&counted); err != nil {
				t.Fatal(err)
			}
			if n := counted.Counter.GetValue(); n != ignored {
				t.Errorf("got %v unexpected messages, want %v", n, ignored)
			}
		})
	}
}

func TestIgnoredMessageKeepsRestOfFrame(t *testing.T) {
	t.Parallel()
	forEachFormat(t, func(t *testing.T, f wire.Format) {
		fixture := newHubFixture(t)
		a, _ := fixture.connect(t, f, "a1")
		before, after := wire.Message{Ack: &wire.Ack{Job: 1, Fence: 2}}, wire.Message{Ack: &wire.Ack{Job: 3, Fence: 4}}
		a.send(t, before, wire.Message{Hello: newHello("a2")}, after)
		assertJSONEqual(t, "messages to the leader", fixture.leader.nextEnvelope(t).Messages, []wire.Message{before, after})
		if got := a.mustReadFrame(t); len(got) != 1 || got[0].Error == nil || got[0].Error.IgnoredMessageKind != "hello" {
			t.Errorf("agent received %s, want an error about the ignored hello", formatAsJSON(got))
		}
		a.send(t, after)
		assertJSONEqual(t, "afterwards", fixture.leader.nextEnvelope(t).Messages, []wire.Message{after})
	})
}
