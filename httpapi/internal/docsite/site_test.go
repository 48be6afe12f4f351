package docsite

import (
	"html"
	"io"
	"io/fs"
	"net/url"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/fstest"

	"github.com/orrery-io/orrery/docs"
	"github.com/orrery-io/orrery/internal/testing/testenv"
)

var buildSite = sync.OnceValues(func() (*Site, error) {
	return New(docs.Files, nil, func() ([]byte, error) { return os.ReadFile("../../../api/openapi.json") })
})

func realSite(t testing.TB) *Site {
	t.Helper()
	s, err := buildSite()
	if err != nil {
		t.Fatal(err)
	}
	return s
}

func mustSearch(t testing.TB, s *Site, query string) []searchResult {
	t.Helper()
	results, err := s.search(query)
	if err != nil {
		t.Fatal(err)
	}
	return results
}

// renderAll returns the HTML of every page, keyed by page name.
func renderAll(t testing.TB, s *Site) map[string]string {
	t.Helper()
	files, err := s.pageFiles()
	if err != nil {
		t.Fatal(err)
	}
	pages := map[string]string{}
	for _, file := range files {
		body, err := s.responseBody(pagePath(file))
		if err != nil {
			t.Fatal(err)
		}
		pages[pagePath(file)] = string(body)
	}
	return pages
}

func TestSearchFindsStandardTerms(t *testing.T) {
	testenv.SkipIfShort(t)
	s := realSite(t)
	for query, want := range map[string]string{
		"enqueue":                "guides/jobs",
		"worker":                 "guides/agents",
		"rollback":               "guides/workflows",
		"saga":                   "guides/sagas",
		"sagas":                  "guides/sagas",
		"ordered jobs":           "guides/ordered-jobs",
		"ordering key":           "guides/ordered-jobs",
		"FIFO":                   "guides/ordered-jobs",
		"backoff":                "guides/retries",
		"dead-letter queue":      "guides/dead-letter-queue",
		"rate limit":             "guides/limits",
		"deduplication":          "guides/deduplication",
		"graceful shutdown":      "guides/graceful-shutdown",
		"delayed job":            "guides/jobs",
		"retries exhausted":      "guides/dead-letter-queue",
		"prevent duplicate jobs": "guides/deduplication",
		"GPU machines":           "guides/gpu-machines",
		"systemd":                "operations/install",
		"prometheus":             "operations/prometheus",
		"quorum":                 "operations/production",
		"high availability":      "operations/production",
	} {
		var got []string
		for _, r := range mustSearch(t, s, query) {
			got = append(got, r.page.name)
		}
		if len(got) == 0 || got[0] != want {
			t.Errorf("a search for %q finds %q, want %s first; check the page's <!-- keywords: --> comment", query, got, want)
		}
	}
}

func TestSearchAnswersQuestions(t *testing.T) {
	testenv.SkipIfShort(t)
	s := realSite(t)
	for question, want := range map[string]string{
		"Can two workers end up running the same task?":    "handlers#make-handlers-idempotent",
		"[Question] Celery: abort a task that has started": "jobs#cancel-a-job",
		"My tasks are never picked up":                     "jobs#find-out-why-a-job-is-stuck",
		"Start a task at a given date":                     "jobs#run-a-job-later",
		"Fetch the return value of a task":                 "jobs#get-a-jobs-status-and-result",
		"Modify the args of a queued task":                 "jobs#edit-a-waiting-job",
		"Clean up succeeded jobs":                          "jobs#control-how-long-jobs-are-kept",
		"Insert thousands of tasks":                        "jobs#enqueue-many-jobs-in-one-request",
		"getQueueSize":                                     "queues#check-the-length-of-a-queue",
		"Prioritize some tasks":                            "queues#run-urgent-jobs-first",
		"Execute tasks sequentially":                       "guides/ordered-jobs",
		"Flush a queue":                                    "queues#empty-or-delete-a-queue",
		"Throttle calls to an external API":                "limits#limit-the-rate",
		"Concurrency per user":                             "limits#set-a-limit-for-each-customer",
		"Disable automatic retries":                        "retries#limit-the-number-of-attempts",
		"Fixed interval between retries":                   "retries#configure-the-backoff",
		"What if a worker is killed?":                      "retries#recover-from-a-crashed-agent",
		"Hook for the final failure":                       "retries#run-code-when-a-job-fails",
		"Requeue all failed tasks":                         "dead-letter-queue#retry-dead-letters",
		"Why doesn't my cron job fire?":                    "schedules#find-out-why-a-schedule-did-not-run",
		"Temporarily disable a recurring job":              "schedules#pause-a-schedule",
		"Remove a periodic task in Asynq":                  "schedules#change-or-delete-a-schedule",
		"Skip a cron job that is still running":            "schedules#prevent-overlapping-jobs",
		"Callback once all tasks are done":                 "batches#run-a-job-when-the-batch-finishes",
		"Look up tasks by argument":                        "bulk-operations#search-for-jobs",
		"Save state between retries":                       "handlers#resume-from-a-checkpoint",
		"Healthcheck for workers":                          "agents#check-whether-a-worker-is-healthy",
		"Send a task to a certain host":                    "agents#route-a-job-to-specific-agents",
		"Serve the UI behind nginx":                        "dashboard#use-a-reverse-proxy",
		"Ignore an error in one step":                      "workflows#handle-a-failed-step",
		"Store job definitions in git":                     "guides/apply",
		"Limit the maximum size of a queue":                "namespaces#set-quotas",
		"Upgrade without downtime":                         "operations/upgrades",
		"Can I use MySQL for storage?":                     "concepts#where-jobs-are-stored",
		"Run only on weekdays":                             "cron#day-of-the-week",
		"Migrating from Celery":                            "from-celery",
		"Sidekiq":                                          "from-sidekiq-hangfire",
	} {
		var top []string
		results := mustSearch(t, s, question)
		for _, r := range results[:min(len(results), 3)] {
			top = append(top, r.url)
			for _, section := range r.more {
				top = append(top, sectionURL(r.page, section))
			}
		}
		if !slices.ContainsFunc(top, func(url string) bool { return strings.HasSuffix(url, want) }) {
			t.Errorf("a search for %q finds %q, want %s among them", question, top, want)
		}
	}
}

func FuzzSearch(f *testing.F) {
	for _, query := range []string{"", "the", `"><script>alert(1)</script>`, "İ\xff\x00", strings.Repeat("job ", 10000)} {
		f.Add(query)
	}
	s := realSite(f)
	f.Fuzz(func(t *testing.T, query string) {
		query = query[:min(len(query), maxQueryRunes)]
		body := s.layoutSearch("../", query, mustSearch(t, s, query))
		if len(body) > 48<<10 || strings.Count(string(body), "<script") != 1 {
			t.Errorf("got %d bytes:\n%s", len(body), body)
		}
	})
}

func TestIndexListsEveryPage(t *testing.T) {
	s := realSite(t)
	decisions, err := s.loadPage("decisions/README.md", io.Discard)
	if err != nil {
		t.Fatal(err)
	}

	listed := map[string]bool{"": true}
	for _, group := range slices.Concat(s.nav, decisions.linkGroups) {
		for _, link := range group.links {
			listed[link.name] = true
		}
	}
	err = fs.WalkDir(os.DirFS("../../../docs"), ".", func(file string, _ fs.DirEntry, err error) error {
		if path.Ext(file) == ".md" && !listed[pagePath(file)] {
			t.Errorf("neither docs/README.md nor docs/decisions/README.md has a list item that starts with a link to %s", file)
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
}

var linkPattern = regexp.MustCompile(`^\w+[^>]* (href|src|action)="([^"]*)"`)

// TestInternalLinksResolve follows every link in the way that a browser would if the site were
// behind a proxy that adds a path prefix.
func TestInternalLinksResolve(t *testing.T) {
	testenv.SkipIfShort(t)
	s := realSite(t)
	pages := renderAll(t, s)
	for name, body := range pages {
		base := &url.URL{Path: "/prefix/" + pageURL(name)}
		for tag := range strings.SplitSeq(body, "<") {
			m := linkPattern.FindStringSubmatch(tag)
			if m == nil {
				continue
			}
			u, err := base.Parse(html.UnescapeString(m[2]))
			if err != nil {
				t.Errorf("%s: %v", base, err)
				continue
			}
			if file, ok := strings.CutPrefix(m[2], repositoryURL); ok {
				file, _, _ = strings.Cut(file, "#")
				if _, err := os.Stat("../../../" + file); err != nil {
					t.Errorf("%s links to %s, which is not in the repository", name, file)
				}
			}
			if u.Scheme != "" && m[1] == "href" || u.Path == "/prefix/" || strings.HasPrefix(u.Path, "/prefix/dashboard/") {
				continue
			}
			to, ok := strings.CutPrefix(u.Path, "/prefix/docs")
			to = strings.TrimPrefix(to, "/")
			switch target := pages[to]; {
			case !ok || target == "" && !s.hasFile(to) && to != "style.css" && to != "search":
				t.Errorf("%s refers to %s, which the node does not serve", name, m[2])
			case target != "" && u.Fragment != "" && !strings.Contains(target, ` id="`+u.Fragment+`"`):
				t.Errorf("%s links to %s, which has no such heading", name, m[2])
			}
		}
	}
}

func TestRenderPage(t *testing.T) {
	s, err := New(fstest.MapFS{
		"README.md": {Data: []byte("# Index\n## Guides\n- [A](guides/a.md)\n")},
		"guides/a.md": {Data: []byte("# A\n<!-- keywords: zebra,\n  yak -->\n## Use `max_lost`, again\n## Use `max_lost`, again\n" +
			"[up](../README.md#guides) [code](../../cli/main.go) [API](../../api/openapi.json)\n\n```go title=\"main.go\"\n```\n\n| x |\n|--:|\n")},
	}, nil, func() ([]byte, error) { return []byte("{}"), nil })
	if err != nil {
		t.Fatal(err)
	}
	got := renderAll(t, s)["guides/a"]
	for _, want := range []string{
		`id="use-max_lost-again"`, `id="use-max_lost-again-1"`, `href="../../docs#guides"`, `href="` + repositoryURL + `cli/main.go"`,
		`href="../../docs/api">API`, `class="filename">main.go<`, `align="right"`, `aria-current="page">A<`,
	} {
		if !strings.Contains(got, want) {
			t.Errorf("the page lacks %s:\n%s", want, got)
		}
	}
	results := mustSearch(t, s, "yaks")
	got = string(s.layoutSearch("../", "yaks", results))
	if len(results) != 1 || strings.Count(got, `href="../docs/guides/a#use-max_lost-again`) != 2 {
		t.Errorf("a search for a keyword returned %d results, want one that links to both sections:\n%s", len(results), got)
	}
}
