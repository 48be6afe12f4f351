package main

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

func TestSaveRendersLossesAndFailures(t *testing.T) {
	file := filepath.Join(t.TempDir(), "comparison.md")
	if err := os.WriteFile(file, []byte("before"+sectionBegin+sectionEnd+"after"), 0o600); err != nil {
		t.Fatal(err)
	}
	r := results{Trials: []trial{
		{row: row{localProfile, "single", "orrery"}, Rate: 3000, ServerMicros: 40},
		{row: row{localProfile, "single", "orrery"}, Rate: 1000, ServerMicros: 80},
		{row: row{localProfile, "single", "nats"}, Rate: 4000, ServerMicros: 20},
		{row: row{localProfile, "single", "river"}, Rate: 1000, ServerMicros: 120},
		{row: row{localProfile, "shared", "celery-orrery"}, Rate: 600, ServerMicros: 1, WorkerMiB: 90},
		{row: row{localProfile, "shared", "celery-sync"}, Rate: 500, ServerMicros: 1, WorkerMiB: 80},
		{row: row{cloudProfile, "realistic", "orrery"}, Failed: true},
		{row: row{cloudProfile, "realistic", "river"}, Rate: 700},
		{row: row{localProfile, "realistic", "orrery3"}, Rate: 900, ServerMicros: 300},
		{row: row{localProfile, "latency", "orrery-node"}, Rate: 100, P50Millis: 1, P99Millis: 8},
		{row: row{localProfile, "latency", "bullmq"}, Rate: 100, P50Millis: 2, P99Millis: 4},
		{row: row{localProfile, "latency", "bullmq-sync"}, Failed: true},
	}}
	if err := r.save(file); err != nil {
		t.Fatal(err)
	}

	comparison := requireTexts(t, file,
		"before"+sectionBegin, sectionEnd+"after",
		"| 4,000 (4,000 to 4,000; 1) | **0.50, Orrery loses** | 3.00 |",
		"| 2.00 (ranges overlap) | 0.50 |",
		"| River | fsync | 700 (700 to 700; 1) |  |  |",
		"| Worker memory: 80 MiB (Orrery: 90) |",
		"| 2.0 (2.0 to 2.0; 1) | 2.00 | 4.0 (4.0 to 4.0; 1) | **0.50, Orrery loses** |",
		"| BullMQ | fsync | Not measured, **1 failed** |",
	)
	for _, unwanted := range []string{"2,000", "three nodes"} {
		if strings.Contains(comparison, unwanted) {
			t.Errorf("%q belongs only on the performance page:\n%s", unwanted, comparison)
		}
	}
	requireTexts(t, performanceFile(file),
		"| Go, one node | Single jobs, 64 connections | 2,000 (1,000 to 3,000; 2) | 60 | Not measured |  |",
		"| Go, one node | Batched realistic jobs | Not measured |  | Not measured, **1 failed** |  |",
		"| Go, three nodes | Batched realistic jobs | 900 (900 to 900; 1) | 300 |",
		"| Latency in Node.js, one node | 1.0 (1.0 to 1.0; 1) | 8.0 (8.0 to 8.0; 1) | Not measured |",
	)

	var loaded results
	if err := loaded.load(file); err != nil || !slices.Equal(loaded.Trials, r.Trials) {
		t.Errorf("loaded %v, %v; want %v", loaded, err, r)
	}
}

// requireTexts checks that a file contains all of the texts, and returns its content.
func requireTexts(t *testing.T, file string, texts ...string) string {
	t.Helper()
	content, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	for _, text := range texts {
		if !strings.Contains(string(content), text) {
			t.Errorf("missing %q in:\n%s", text, content)
		}
	}
	return string(content)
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
