package main

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestTable(t *testing.T) {
	all := []system{
		{name: "orrery", title: "Orrery", nodes: 1, isOrrery: true, durability: "on disk", syncsBeforeAck: true},
		{name: "slow", title: "Slow", nodes: 1, durability: "on disk", syncsBeforeAck: true},
		{name: "rash", title: "Rash", nodes: 1, durability: "in memory"},
		{name: "gone", title: "Gone", nodes: 3, durability: "on disk", syncsBeforeAck: true},
	}
	r := results{
		"orrery": {version: "1.0"},
		"slow":   {version: "2.0"},
		"rash":   {version: "3.0", err: errors.New("with 100 slots: it\nended")},
		"gone":   {err: &missingProgramError{"beanstalkd"}},
	}
	for _, v := range []float64{3000, 1000, 2000} {
		r["orrery"].add(columnValues{colSingleSubmits: v, colCPUPerJob: 20})
	}
	r["slow"].add(columnValues{colSingleSubmits: 1000, colCPUPerJob: 50})
	r["rash"].add(columnValues{colSingleSubmits: 8000, colCPUPerJob: 5, colBatchSubmits: 1_234_567})

	got := r.table(all)
	for _, want := range []string{
		"| Orrery | 1.0 | on disk | 2,000/s | – | – | – | 20 µs | – | – |\n",
		"| Rash | 3.0 | in memory | 8,000/s | 1,234,567/s | – | – | 5.0 µs | – | – |\n",
		"| Gone | not measured | on disk | – | – | – | – | – | – | – |\n",
		"| **Orrery vs. the best other system with fsync, one node** | | | **2.00 ×** | – | – | – | **2.50 ×** | – | – |\n",
		"| **Orrery vs. the best other system, one node** | | | **0.25 ×** | – | – | – | **0.25 ×** | – | – |\n",
		"\nRash: with 100 slots: it ended.\n",
		"\nGone: beanstalkd is not installed; run `apt-get install beanstalkd`.\n",
	} {
		if !strings.Contains(got, want) {
			t.Errorf("the table lacks the line %q", want)
		}
	}
	if strings.Contains(got, "three nodes") {
		t.Error("the table compares three-node systems, which were not measured")
	}
	if t.Failed() {
		t.Log(got)
	}
}

func TestMedian(t *testing.T) {
	for _, tt := range []struct {
		values []float64
		want   float64
	}{
		{[]float64{7}, 7},
		{[]float64{9, 1}, 5},
		{[]float64{9, 1, 2}, 2},
	} {
		if got := median(tt.values); got != tt.want {
			t.Errorf("median(%v) = %v, want %v", tt.values, got, tt.want)
		}
	}
}

func TestWriteSectionPreservesSurroundingText(t *testing.T) {
	file := filepath.Join(t.TempDir(), "doc.md")
	write := func(text string) {
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	write("before\n" + sectionBegin + "\nold\n" + sectionEnd + "\nafter\n")
	if err := errors.Join(checkSection(file), writeSection(file, "new\n")); err != nil {
		t.Fatal(err)
	}
	got, err := os.ReadFile(file)
	if want := "before\n" + sectionBegin + "\n\nnew\n\n" + sectionEnd + "\nafter\n"; err != nil || string(got) != want {
		t.Errorf("got %q, %v; want %q", got, err, want)
	}
	write("no markers")
	if checkSection(file) == nil {
		t.Error("checkSection accepted a document without markers")
	}
}

func TestSelectSystems(t *testing.T) {
	got, err := selectSystems(systems(), "nats,orrery")
	if err != nil || strings.Join(systemNames(got), ",") != "orrery,nats" {
		t.Errorf("got %v, %v; want [orrery nats]", systemNames(got), err)
	}
	if _, err := selectSystems(systems(), "orrery,cron"); err == nil || !strings.Contains(err.Error(), `unknown system "cron"`) {
		t.Errorf("got %v, want an error about the unknown system", err)
	}
	if all, err := selectSystems(systems(), ""); err != nil || len(all) != len(systems()) {
		t.Errorf("got %v, %v; want all systems", systemNames(all), err)
	}
}

func TestParseVersion(t *testing.T) {
	for text, want := range map[string]string{
		"Redis server v=7.0.15 sha=00000000:0 malloc=jemalloc-5.3.0": "7.0.15",
		"postgres (PostgreSQL) 15.18 (Debian 15.18-0+deb12u1)":       "15.18",
		"beanstalkd 1.12":       "1.12",
		"nats-server: v2.15.3":  "2.15.3",
		"orrery devel, go1.2.3": "devel",
		"usage":                 "",
	} {
		if got, err := parseVersion(text); got != want || (err == nil) != (want != "") {
			t.Errorf("%q: got %q, %v; want %q", text, got, err, want)
		}
	}
}

func TestPayload(t *testing.T) {
	if len(payload) != 200 {
		t.Errorf("the payload has %d bytes, want 200", len(payload))
	}
}
