package model

import (
	"bytes"
	"encoding/json"
	"go/ast"
	"go/parser"
	"go/token"
	"math/rand/v2"
	"path/filepath"
	"reflect"
	"strconv"
	"strings"
	"testing"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/shared/jobcodec"
)

// fillRandomly fills v with random values. At every level, it leaves a value zero with probability pZero.
func fillRandomly(v reflect.Value, random *rand.Rand, pZero float64) {
	isRecursive := v.Type() == reflect.TypeFor[*TaskShare]() // it contains a Template, and is not public
	if isRecursive || random.Float64() < pZero {
		return
	}
	if v.Type() == reflect.TypeFor[job.JSON]() {
		v.SetBytes([]byte(strconv.Itoa(random.IntN(1000))))
		return
	}
	switch v.Kind() {
	case reflect.Struct:
		for _, field := range v.Fields() {
			fillRandomly(field, random, pZero)
		}
	case reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
		fillRandomly(v.Elem(), random, pZero)
	case reflect.Slice, reflect.Array:
		if v.Kind() == reflect.Slice {
			n := random.IntN(3) // n can be 0, which produces an empty slice that is not nil
			v.Set(reflect.MakeSlice(v.Type(), n, n))
		}
		for i := range v.Len() {
			fillRandomly(v.Index(i), random, pZero)
		}
	case reflect.String:
		v.SetString(strconv.Itoa(random.IntN(1000)))
	case reflect.Bool:
		v.SetBool(true)
	default:
		v.Set(reflect.ValueOf(1 + random.IntN(200)).Convert(v.Type()))
	}
}

func TestRowAndPublicTypeEncodeToSameJSON(t *testing.T) {
	// It is enough to list the top-level types. The other types marked //apigen:public are nested
	// inside these, and so are tested too.
	for _, row := range []any{
		Agent{},
		Batch{},
		Event{},
		Job{},
		Limit{},
		Namespace{},
		Operation{},
		Queue{},
		Run{},
		RunItem{},
		Schedule{},
		Tick{},
		Twin{},
		Type{},
		Workflow{},
		WorkflowVersion{},
	} {
		t.Run(reflect.TypeOf(row).Name(), func(t *testing.T) {
			random := rand.New(rand.NewPCG(1, 2))
			for i := range 200 {
				v := reflect.New(reflect.TypeOf(row))
				fillRandomly(v.Elem(), random, float64(i%5)/5)
				want, err := json.Marshal(v.Interface())
				if err != nil {
					t.Fatal(err)
				}
				got, err := json.Marshal(v.MethodByName("Public").Call(nil)[0].Interface())
				if err != nil || !bytes.Equal(got, want) {
					t.Fatalf("public type: %s, %v\nrow: %s", got, err, want)
				}
			}
		})
	}
}

// TestBinaryResponseHasEveryPublicField checks that a client gets the same job from a binary response
// as from JSON. Neither has the row's internal fields.
func TestBinaryResponseHasEveryPublicField(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	for range 200 {
		var filled, row Job
		fillRandomly(reflect.ValueOf(&filled).Elem(), random, 0)
		// Use the row as it is read from storage, where empty lists are nil.
		stored, err := filled.MarshalMsg(nil)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := row.UnmarshalMsg(stored); err != nil {
			t.Fatal(err)
		}
		want, err := json.Marshal([]*Job{&row})
		if err != nil {
			t.Fatal(err)
		}
		encoded, err := jobcodec.AppendJob(jobcodec.AppendListHeader(nil, 1), row.Public())
		if err != nil {
			t.Fatal(err)
		}
		decoded, err := jobcodec.DecodeList(encoded)
		if err != nil {
			t.Fatal(err)
		}
		if got, err := json.Marshal(decoded); err != nil || !bytes.Equal(got, want) {
			t.Fatalf("got  %s, %v\nwant %s", got, err, want)
		}
	}
}

func TestPublicTypesHaveNoHiddenFields(t *testing.T) {
	for _, pattern := range []string{"../../api/*.go", "../../api/job/*.go"} {
		paths, err := filepath.Glob(pattern)
		if err != nil || len(paths) == 0 {
			t.Fatalf("no files match %s: %v", pattern, err)
		}
		for _, path := range paths {
			file, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.SkipObjectResolution)
			if err != nil {
				t.Fatal(err)
			}
			for node := range ast.Preorder(file) {
				// Exempt job.Error, because it is a Go error and not an API resource. Its Kind
				// field is hidden from JSON, but errors.Is needs that field.
				if spec, ok := node.(*ast.TypeSpec); ok && spec.Name.IsExported() && spec.Name.Name != "Error" {
					checkNoHiddenFields(t, path, spec)
				}
			}
		}
	}
}

// checkNoHiddenFields fails the test for each hidden field of a type. A field is hidden if it is
// tagged json:"-", or if it has a msg tag but no json tag.
func checkNoHiddenFields(t *testing.T, path string, spec *ast.TypeSpec) {
	t.Helper()
	for node := range ast.Preorder(spec) {
		field, ok := node.(*ast.Field)
		if !ok || field.Tag == nil {
			continue
		}
		tag := reflect.StructTag(strings.Trim(field.Tag.Value, "`"))
		if name := tag.Get("json"); name == "-" || name == "" && tag.Get("msg") != "" {
			t.Errorf("%s: %s has the hidden field %v; declare the type in internal/model", path, spec.Name, field.Names)
		}
	}
}
