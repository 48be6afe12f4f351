package simulation

import (
	"encoding/json"
	"fmt"
	"net/http"
	"regexp"
	"slices"
	"strings"

	"github.com/orrery-io/orrery/api"
)

// configDocuments are the resource files of configNamespace. The verb is replaced with a marker that
// identifies the file and its version.
var configDocuments = []string{
	"{kind: limit, name: smtp, concurrency: 2, description: %s}",
	"{kind: limit, name: api, rate: {n: 5, per: 1s}, description: %s}",
	"{kind: type, name: invoice, defaults: {timeout: 5m}, description: %s}",
	"{kind: schedule, name: report, expressions: '@yearly', template: {type: invoice}, description: %s}",
	"{workflow: billing, steps: [{job: invoice, with: %s}]}\n---\n{kind: schedule, name: billing, expressions: '@yearly', workflow: billing}",
	"{kind: channel, name: ops, type: webhook, url: 'https://example.com/%s'}\n---\n{kind: alert, name: failures, channel: ops, events: [job.failed]}",
}

var configMarkerPattern = regexp.MustCompile(`config-\d+-v\d`)

// applyConfig applies n random configDocuments, and prunes the others.
func (b *opBuilder) applyConfig(n int) {
	request := api.ApplyRequest{Set: "config", Prune: true}
	for _, i := range b.Perm(len(configDocuments))[:n] {
		marker := fmt.Sprintf("config-%d-v%d", i, b.IntN(2))
		request.Files = append(request.Files, api.ResourceFile{Path: marker + ".yaml", Content: fmt.Sprintf(configDocuments[i], marker)})
	}
	b.add(operation{MethodOrAction: doApply, Body: encodeJSON(request), Node: b.IntN(clusterSize)})
}

var applyOperations = []weightedGenerator{
	{3, func(g *opBuilder) {
		g.applyConfig(1 + g.IntN(len(configDocuments)))
		g.maybeInterrupt()
	}},
	{1, func(g *opBuilder) { g.get("/v1/export" + pick(g, "", "?all=true")) }},
}

// pendingApply is an apply request whose effect has not been checked yet.
type pendingApply struct {
	request      api.ApplyRequest
	acknowledged bool
}

// startApply does not wait for the response, so that the next operation can interrupt the request.
func (e *episode) startApply(o operation) {
	e.checkApply()
	a := new(pendingApply)
	if err := json.Unmarshal([]byte(o.Body), &a.request); err != nil {
		e.t.Fatal(err)
	}
	e.pendingApply = a
	o.MethodOrAction, o.Namespace, o.Path = http.MethodPost, configNamespace, "/v1/apply"
	e.sendAsync(o, func(w response) { a.acknowledged = w.ok() })
}

// checkApply checks that the namespace exports exactly the resources that were last applied, and
// that those files have no diff. As the guide advises, it first repeats a request that has failed.
func (e *episode) checkApply() {
	a := e.pendingApply
	if a == nil {
		return
	}
	e.pendingApply = nil
	if e.heal(); !a.acknowledged {
		e.apply(configNamespace, a.request)
	}
	var export api.ResourceExport
	e.get(configNamespace, "/v1/export?consistency=linearizable", &export)
	if got, want := configMarkers(export.Files), configMarkers(a.request.Files); !slices.Equal(got, want) {
		e.failf("the export contains %q, but %q were applied (acknowledged: %t)", got, want, a.acknowledged)
	}
	e.checkNoDiff(configNamespace, a.request)
}

const exportAllPath = "/v1/export?all=true&consistency=linearizable"

// checkExport checks that an export of the whole cluster has no diff.
func (e *episode) checkExport() {
	var export api.ResourceExport
	e.get("", exportAllPath, &export)
	e.checkNoDiff("", api.ApplyRequest{Files: export.Files})
}

// checkExportIfChanged is like checkExport, but runs between operations. It tolerates faults, overload
// and concurrent changes.
func (e *episode) checkExportIfChanged() {
	if e.faulty || e.pendingApply != nil { // waiting for a response would outlast the fault or the request
		return
	}
	get := operation{MethodOrAction: http.MethodGet, Path: exportAllPath}
	export, r := e.send(get), api.ApplyRequest{DryRun: true}
	if !export.ok() || export.Body.String() == e.checkedExport {
		return
	}
	e.checkedExport = export.Body.String()
	if err := json.Unmarshal(export.Body.Bytes(), &r); err != nil {
		e.t.Fatal(err)
	}
	diff := e.send(operation{MethodOrAction: http.MethodPost, Path: "/v1/apply", Body: encodeJSON(r)})
	differs := diff.Code == http.StatusBadRequest || diff.ok() && !strings.Contains(diff.Body.String(), `"changes":[]`)
	if differs && e.send(get).Body.String() == e.checkedExport {
		e.failf("want no diff, got %s for the export %s", diff.Body, export.Body)
	}
}

func (e *episode) checkNoDiff(namespace string, r api.ApplyRequest) {
	r.DryRun = true
	if changes := e.apply(namespace, r).Changes; len(changes) > 0 {
		e.failf("want no diff, got %+v for the files %+v", changes, r.Files)
	}
}

func (e *episode) apply(namespace string, r api.ApplyRequest) (result api.ApplyResult) {
	e.call(operation{MethodOrAction: http.MethodPost, Namespace: namespace, Path: "/v1/apply", Body: encodeJSON(r)}, &result)
	return result
}

func configMarkers(files []api.ResourceFile) (markers []string) {
	for _, f := range files {
		markers = append(markers, configMarkerPattern.FindAllString(f.Content, -1)...)
	}
	slices.Sort(markers)
	return markers
}
