package main

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

func TestSaveRendersLossesFailuresAndMissingFeatures(t *testing.T) {
	file := filepath.Join(t.TempDir(), "comparison.md")
	if err := os.WriteFile(file, []byte("before"+sectionBegin+sectionEnd+"after"), 0o600); err != nil {
		t.Fatal(err)
	}
	r := results{Trials: []trial{
		{row: row{localProfile, "single", "orrery"}, Rate: 3000},
		{row: row{localProfile, "single", "orrery"}, Rate: 1000},
		{row: row{localProfile, "single", "nats"}, Rate: 4000},
		{row: row{localProfile, "single", "river"}, Rate: 1000},
		{row: row{localProfile, "shared", "celery-sync"}, Rate: 500, WorkerMiB: 80},
		{row: row{cloudProfile, "realistic", "orrery"}, Failed: true},
		{row: row{localProfile, "latency", "orrery-node"}, Rate: 100, P50Millis: 1, P99Millis: 8},
		{row: row{localProfile, "latency", "bullmq"}, Rate: 100, P50Millis: 2, P99Millis: 4},
		{row: row{localProfile, "latency", "bullmq-sync"}, Failed: true},
	}}
	if err := r.save(file); err != nil {
		t.Fatal(err)
	}
	doc, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{
		"before" + sectionBegin, sectionEnd + "after", "2,000 (1,000 to 3,000; 2)", "| **0.50, Orrery loses** |",
		"| 2.00 (ranges overlap) |", "the SDK combines nothing", "**1 failed**", "| Asynq | fsync | No equivalent |",
		"| Worker memory: 80 MiB |",
		"| 2.0 (2.0 to 2.0) | 2.00 | 4.0 (4.0 to 4.0) | **0.50, Orrery loses** | 1 |", "| 0, **1 failed** |",
	} {
		if !strings.Contains(string(doc), want) {
			t.Errorf("missing %q in:\n%s", want, doc)
		}
	}
	var loaded results
	if err := loaded.load(file); err != nil || !slices.Equal(loaded.Trials, r.Trials) {
		t.Errorf("loaded %v, %v; want %v", loaded, err, r)
	}
}

func TestPlanAlternatesSupportedSystems(t *testing.T) {
	s := selection{profiles: []string{cloudProfile}, shapes: []string{"log"}, systems: []string{"orrery", "nats", "river"}}
	var r results
	var order []string
	for _, rows := range slices.Repeat(s.plan(), 3) {
		for _, id := range r.nextOrder(rows) {
			r.Trials, order = append(r.Trials, trial{row: id}), append(order, id.System)
		}
	}
	if got, want := strings.Join(order, " "), "orrery river river orrery orrery river"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
