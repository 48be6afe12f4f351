package featuretest

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"reflect"
	"testing"

	"github.com/tinylib/msgp/msgp"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/internal/machinetest"
	"github.com/orrery-io/orrery/fsm/internal/tables"
	"github.com/orrery-io/orrery/fsm/record"
	"github.com/orrery-io/orrery/fsm/schema"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/testing/testenv"
)

// encodable is a pointer to a row or a command.
type encodable interface {
	msgp.MarshalSizer
	msgp.Unmarshaler
}

// rowTypes returns the Go type of every kind of row. It fails the test unless it finds as many
// types as there are tables in tables.Specs.
func rowTypes(t *testing.T) []reflect.Type {
	t.Helper()
	// List these row types by hand. Their tables do not expose a row cache, so the
	// loop below does not find them.
	types := []reflect.Type{reflect.TypeFor[record.QueueInfo](), reflect.TypeFor[record.JobTypeCounts](), reflect.TypeFor[record.ResultLog](), reflect.TypeFor[record.StoredBytesRow]()}
	types = append(types, reflect.TypeFor[record.HistoryStats](), reflect.TypeFor[record.HistoryPeriod]())
	for field := range reflect.TypeFor[tables.Set]().Fields() {
		table := field.Type
		if table.Kind() == reflect.Pointer {
			table = table.Elem()
		}
		if table.Kind() != reflect.Struct {
			continue
		}
		if put, ok := table.FieldByName("Put"); ok { // rowcache.Table.Put is a func(K, *V)
			types = append(types, put.Type.In(1).Elem())
		}
	}
	if len(types) != len(tables.Specs(schema.NewestSupportedVersion)) {
		t.Fatalf("found %d row types for %d kinds of rows; add the new type to rowTypes", len(types), len(tables.Specs(schema.NewestSupportedVersion)))
	}
	return types
}

// valueGenerator fills values with random data, with a bias toward zero and empty values.
type valueGenerator struct {
	t    *testing.T
	rand *rand.Rand
	// emptyAsNil makes the generator produce nil in place of an empty slice or map. It has no other
	// effect on the values that a given seed produces.
	emptyAsNil bool
}

func (g *valueGenerator) fill(v reflect.Value, depth int) {
	const maxDepth = 8 // maximum nesting depth, needed because command types are recursive
	switch v.Kind() {
	case reflect.Struct:
		for field, value := range v.Fields() {
			if !field.IsExported() {
				g.t.Fatalf("%s.%s is unexported, so it would be lost when the value is stored", v.Type(), field.Name)
			}
			if v.Type() == reflect.TypeFor[job.Error]() && field.Name == "HintParts" {
				continue // a rejection is stored before it gets its hint
			}
			if field.Type != reflect.TypeFor[model.DecodeOnly]() {
				g.fill(value, depth+1)
			}
		}
	case reflect.Array:
		for i := range v.Len() {
			g.fill(v.Index(i), depth+1)
		}
	case reflect.Pointer:
		choice := g.rand.IntN(3) // nil, a pointer to the zero value, or a pointer to a random value
		if choice > 0 {
			v.Set(reflect.New(v.Type().Elem()))
		}
		if choice == 2 && depth < maxDepth {
			g.fill(v.Elem(), depth+1)
		}
	case reflect.Slice, reflect.Map:
		if n := g.rand.IntN(3); n > 0 && depth < maxDepth {
			g.fillCollection(v, n, depth)
		} else if !g.emptyAsNil {
			g.fillCollection(v, 0, depth)
		}
	default:
		if g.rand.IntN(3) > 0 {
			g.fillScalar(v)
		}
	}
}

func (g *valueGenerator) fillCollection(v reflect.Value, n, depth int) {
	if v.Kind() == reflect.Slice {
		v.Set(reflect.MakeSlice(v.Type(), n, n))
		for i := range n {
			g.fill(v.Index(i), depth+1)
		}
		return
	}
	v.Set(reflect.MakeMap(v.Type()))
	for range n {
		key, value := reflect.New(v.Type().Key()).Elem(), reflect.New(v.Type().Elem()).Elem()
		g.fill(key, depth+1)
		g.fill(value, depth+1)
		v.SetMapIndex(key, value)
	}
}

func (g *valueGenerator) fillScalar(v reflect.Value) {
	bits := g.rand.Uint64() >> g.rand.IntN(64)
	switch {
	case v.CanInt():
		v.SetInt(int64(bits))
	case v.CanUint():
		v.SetUint(bits)
	case v.CanFloat():
		v.SetFloat(g.rand.NormFloat64())
	case v.Kind() == reflect.Bool:
		v.SetBool(true)
	case v.Kind() == reflect.String:
		v.SetString(fmt.Sprintf("\x00\xff%x", bits))
	default:
		g.t.Fatalf("cannot generate values of type %s", v.Type())
	}
}

// TestEncodingRoundTrip checks, for every row type and command kind, that empty and nil values have
// the same encoding, and that both decode as nil. Otherwise a node that reads a row from SQLite
// would diverge from a node that still has the row in memory.
func TestEncodingRoundTrip(t *testing.T) {
	t.Parallel()
	types := append(rowTypes(t), reflect.TypeFor[command.Result]())
	for _, kind := range command.Kinds() {
		types = append(types, reflect.TypeOf(command.New(kind)).Elem())
	}
	for _, typ := range types {
		t.Run(typ.String(), func(t *testing.T) {
			for seed := range testenv.ShortOrNormal(10, testenv.NormalOrLong[uint64](100, 5000)) {
				checkRoundTrip(t, typ, seed)
			}
		})
	}
}

func checkRoundTrip(t *testing.T, typ reflect.Type, seed uint64) {
	t.Helper()
	generate := func(emptyAsNil bool) (encodable, []byte) {
		v := reflect.New(typ)
		g := valueGenerator{t: t, rand: rand.New(rand.NewPCG(seed, 0)), emptyAsNil: emptyAsNil}
		g.fill(v.Elem(), 0)
		value := v.Interface().(encodable)
		encoded, err := value.MarshalMsg(nil)
		if err != nil || len(encoded) > value.Msgsize() {
			t.Fatalf("seed %d: encoded %d bytes, Msgsize is %d, error %v", seed, len(encoded), value.Msgsize(), err)
		}
		return value, encoded
	}
	want, withNil := generate(true)
	if _, withEmpty := generate(false); !bytes.Equal(withEmpty, withNil) {
		t.Fatalf("seed %d: empty and nil values are encoded differently; generate the code with internal/cmd/msgpgen\nempty: %q\nnil:   %q", seed, withEmpty, withNil)
	}
	got := reflect.New(typ).Interface().(encodable)
	if rest, err := got.UnmarshalMsg(withNil); err != nil || len(rest) > 0 {
		t.Fatalf("seed %d: decoding left %d bytes, error %v", seed, len(rest), err)
	}
	if !reflect.DeepEqual(got, want) {
		t.Fatalf("seed %d: the value changed in a round trip\ngot:  %#v\nwant: %#v", seed, got, want)
	}
}

func TestEmptyValuesHashEquallyAfterRestart(t *testing.T) {
	t.Parallel()
	hash := func(restart bool) []byte {
		h := machinetest.New(t, fsm.Config{})
		running, failed := h.MustApply(machinetest.SubmitCommand(nil)).Job, h.MustApply(machinetest.SubmitCommand(nil)).Job
		h.Dispatch(running)
		h.Dispatch(failed)
		h.MustApply(&command.SaveCheckpoint{Job: running, Fence: h.Job(running).Fence, Seq: 1, Data: []byte{}})
		h.MustApply(&command.SaveCheckpoint{Job: failed, Fence: h.Job(failed).Fence, Seq: 1, Data: []byte{}})
		if restart {
			h.Reopen()
		}
		h.MustApply(&command.SignalJob{Job: running, Name: "x", Payload: job.JSON("1")})
		h.FinishAttempt(failed, job.OutcomeFailed, job.Failed, nil)
		return h.VerifyAndHash()
	}
	if with, without := hash(true), hash(false); !bytes.Equal(with, without) {
		t.Errorf("hash is %x with a restart and %x without", with, without)
	}
}

// TestRunRowIsIdenticalAfterRestart checks that a run's row is the same whether or not the node
// restarts between two transitions. The first transition empties the run's inbox and the second
// consumes no messages, as happens at the end of a foreach step.
func TestRunRowIsIdenticalAfterRestart(t *testing.T) {
	t.Parallel()
	ended := func(restart bool) []byte {
		h := machinetest.New(t, fsm.Config{})
		h.MustApply(&command.SetWorkflow{Name: "w", Source: []byte("steps: []")})
		id := h.MustApply(&command.StartRun{Spec: model.RunSpec{Workflow: "w", Version: 1, Depth: 1}}).Job
		h.MustApply(&command.SendRunMessage{Run: id, Message: model.RunMessage{Kind: model.RunCancel}})
		h.MustApply(&command.AdvanceRun{Run: id, Transition: model.RunTransition{ConsumedMessageCount: 1, Status: model.RunStatus{State: job.RunRunning}}})
		if restart {
			h.Close()
			h.Open()
		}
		h.MustApply(&command.AdvanceRun{Run: id, ExpectedTransitionCount: 1, Transition: model.RunTransition{Status: model.RunStatus{State: job.RunCancelled}, RunEnded: true}})
		r, err := h.Machine.WorkflowRun(t.Context(), id)
		if err != nil {
			t.Fatal(err)
		}
		doc, _ := r.MarshalMsg(nil)
		return doc
	}
	if with, without := ended(true), ended(false); !bytes.Equal(with, without) {
		t.Errorf("the run differs:\nwith a restart    %q\nwithout a restart %q", with, without)
	}
}
