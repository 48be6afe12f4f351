package agentconn

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/shared/wire"
)

var outputAttempt = wire.AssignedAttempt{Job: 1, Fence: 2}

func storesOutput(cfg *Config) { cfg.StoresOutput = func() bool { return true } }

// digits returns chunks with the digits from first to last. The digit n has the offset 2n.
func digits(first, last int) (msgs []wire.Message) {
	for n := first; n <= last; n++ {
		msgs = append(msgs, wire.Message{Chunk: &wire.Chunk{Job: 1, Fence: 2, OutputOffset: int64(2 * n), Data: fmt.Append(nil, n)}})
	}
	return msgs
}

// nextStoreOutput returns the next request to store output, with the messages that follow it in its envelope.
func (l *fakeLeader) nextStoreOutput(t *testing.T) (values string, m *wire.StoreOutput, rest []wire.Message) {
	t.Helper()
	for {
		msgs := l.nextEnvelope(t).Messages
		if len(msgs) == 0 || msgs[0].StoreOutput == nil {
			continue
		}
		for _, batch := range msgs[0].StoreOutput.Batches {
			for c := range OutputChunks(model.OutputBatch(batch), 0) {
				values += string(c.Data)
			}
		}
		return values, msgs[0].StoreOutput, msgs[1:]
	}
}

// bufferedOutput returns what a new reader receives without waiting. A gap marker appears as "…".
func (hf *hubFixture) bufferedOutput(t *testing.T) (values string) {
	t.Helper()
	time.Sleep(time.Second)
	r := hf.hub.NewOutputReader(OutputOptions{Job: 1, Fence: 2, AttemptEnded: true, MarksGaps: true})
	defer r.Close()
	for c, err := r.Next(t.Context()); err == nil; c, err = r.Next(t.Context()) {
		values += string(c.Data) + string(c.Bytes)
		if c.OutputLength() == 0 {
			values += "…"
		}
	}
	return values
}

func TestStoredOutput(t *testing.T) {
	t.Parallel()
	checkpoint := wire.Message{Checkpoint: &wire.Checkpoint{Job: 1, Fence: 2, Seq: 1}}
	start := func(t *testing.T, change ...func(*Config)) (*hubFixture, *fakeAgent, wire.Envelope) {
		t.Helper()
		f := newHubFixture(t, append(change, storesOutput)...)
		a, env := f.connect(t, wire.Msgpack, "a")
		f.assignAttempts(t, a, env, outputAttempt)
		return f, a, env
	}
	wantValues := func(t *testing.T, got, want string) {
		t.Helper()
		if got != want {
			t.Errorf("got the values %q, want %q", got, want)
		}
	}

	runSynctestCase(t, "precedes each checkpoint until it is acknowledged", func(t *testing.T) {
		f, a, env := start(t)
		a.send(t, append(digits(0, 1), checkpoint)...)
		values, _, rest := f.leader.nextStoreOutput(t)
		wantValues(t, values, "01")
		assertJSONEqual(t, "the size that the node filled in", rest[0].Checkpoint.OutputBytes, 4)

		a.send(t, append(digits(2, 2), checkpoint)...)
		values, _, _ = f.leader.nextStoreOutput(t)
		wantValues(t, values, "012")

		f.deliverToSession(env, wire.Message{StoreOutputAck: &wire.StoreOutputAck{Job: 1, Fence: 2, End: 4}})
		a.conn.CloseNow()
		values, _, _ = f.leader.nextStoreOutput(t)
		wantValues(t, values, "2")
	})

	runSynctestCase(t, "ends at the first raw bytes", func(t *testing.T) {
		f, a, _ := start(t)
		raw := wire.Message{Chunk: &wire.Chunk{Job: 1, Fence: 2, OutputOffset: 2, Bytes: []byte("xy")}}
		a.send(t, digits(0, 0)[0], raw, digits(2, 2)[0])
		values, m, _ := f.leader.nextStoreOutput(t)
		wantValues(t, values, "0")
		assertJSONEqual(t, "stop", m.Stop, true)
		wantValues(t, f.bufferedOutput(t), "0xy2")
	})

	runSynctestCase(t, "stays readable on a full node until it is stored", func(t *testing.T) {
		f, a, env := start(t, func(cfg *Config) { cfg.MaxRetainedOutputBytes = outputOverheadBytes })
		a.send(t, digits(0, 5)...)
		wantValues(t, f.bufferedOutput(t), "012345")

		f.deliverToSession(env, wire.Message{StoreOutputAck: &wire.StoreOutputAck{Job: 1, Fence: 2, End: 12}})
		wantValues(t, f.bufferedOutput(t), "…")
		assertJSONEqual(t, "memory in use", f.hub.jobOutputs.totalBytes, outputOverheadBytes)
	})

	runSynctestCase(t, "drops what an agent resends", func(t *testing.T) {
		f, a, _ := start(t)
		a.send(t, digits(0, 2)...)
		wantValues(t, f.bufferedOutput(t), "012")
		a.conn.CloseNow()
		f.leader.waitSessionDown(t)

		a, env := f.connect(t, wire.Msgpack, "a")
		f.assignAttempts(t, a, env, outputAttempt)
		a.send(t, digits(0, 4)...)
		wantValues(t, f.bufferedOutput(t), "01234")
	})

	for owner, want := range map[string]string{"a": "01", "b": ""} {
		runSynctestCase(t, "of an attempt of agent "+owner+" that ended while disconnected", func(t *testing.T) {
			f := newHubFixture(t, storesOutput, func(cfg *Config) {
				cfg.RunsAttempt = func(_ context.Context, agentKey string, _ job.ID, _ job.Fence) bool { return agentKey == owner }
			})
			a, hello := f.dial(t, wire.Msgpack), newHello("a")
			hello.UnackedResults = []wire.AssignedAttempt{outputAttempt}
			a.send(t, wire.Message{Hello: hello})
			f.deliverToSession(f.leader.waitSessionUp(t), wire.Message{Welcome: &wire.Welcome{}})
			assertJSONEqual(t, "resend_output", a.mustReadFrame(t)[0].Welcome.ResendOutput, true)

			a.send(t, digits(0, 1)...)
			wantValues(t, f.bufferedOutput(t), want)
		})
	}
}

func TestUnstoredOutputIsBoundedAndThrottled(t *testing.T) {
	t.Parallel()
	runSynctestCase(t, "100 MB in ten seconds", func(t *testing.T) {
		var u unstoredOutput
		var sentBytes int64
		chunk := wire.Chunk{Data: job.JSON(strings.Repeat("7", 9999))}
		for range 10_000 {
			if u.add(&chunk) {
				sentBytes += u.outputBytes
				u.message(attemptKey{})
				u.acknowledge(&wire.StoreOutputAck{End: chunk.OutputOffset + chunk.OutputLength()})
			}
			if u.memoryBytes > 2*job.MaxStoredOutputBytes {
				t.Fatalf("the output uses %d bytes of memory", u.memoryBytes)
			}
			chunk.OutputOffset += chunk.OutputLength()
			time.Sleep(time.Millisecond)
		}
		if sentBytes < 3<<20 || sentBytes > 5<<20 {
			t.Errorf("sent %d bytes, want about 1 MiB and ten times 256 KiB", sentBytes)
		}
	})
}
