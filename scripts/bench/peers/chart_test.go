package main

import (
	"os"
	"strings"
	"testing"
)

func TestChartShowsWinsAndLossesAlike(t *testing.T) {
	r := results{Trials: []trial{
		{row: row{localProfile, "single", "orrery"}, Rate: 100},
		{row: row{localProfile, "single", "nats"}, Rate: 1600},
		{row: row{cloudProfile, "single", "orrery"}, Rate: 1600},
		{row: row{cloudProfile, "single", "nats"}, Rate: 100},
		{row: row{cloudProfile, "single", "river"}, Failed: true},
		{row: row{localProfile, "single", "orrery3"}, Rate: 100},
		{row: row{localProfile, "single", "orrery3-balanced"}, Rate: 50},
		{row: row{localProfile, "latency", "orrery"}, Rate: 100, P50Millis: 1},
		{row: row{localProfile, "latency", "river"}, Rate: 100, P50Millis: 2},
	}}
	const want = `<circle cx="235" cy="102" r="4" class="loss local"/>
<circle cx="525" cy="113" r="4" class="win cloud"/>`
	if got := r.renderChart(); !strings.Contains(got, want) || strings.Count(got, "<circle") != 2 {
		t.Errorf("want only these dots:\n%s\ngot:\n%s", want, got)
	}
}

func TestPublishedFilesMatchResults(t *testing.T) {
	t.Chdir("../../..")
	var r results
	if err := r.load(publishedDocument); err != nil {
		t.Fatal(err)
	}
	for file, want := range map[string]string{
		publishedDocument:                  r.render(),
		chartFile(publishedDocument):       r.renderChart(),
		performanceFile(publishedDocument): r.renderOrrery(),
	} {
		if got, err := os.ReadFile(file); err != nil || !strings.Contains(string(got), want) {
			t.Errorf("%s is missing or out of date; run scripts/bench/peers/peers.sh --rounds 0", file)
		}
	}
}
