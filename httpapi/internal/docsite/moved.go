package docsite

import (
	"path"
	"strings"
)

// movedPages maps the name of a page that no longer exists to the page or section that replaced it.
// Released binaries and packages print some of these names, so an entry is never removed.
var movedPages = map[string]string{
	"operations/agent-enrollment":  "operations/security#enroll-agents",
	"operations/audit-log":         "operations/access-control#read-the-audit-log",
	"operations/channels":          "operations/alerts#set-up-a-channel",
	"operations/disk-space":        "operations/production#limit-the-databases-size",
	"operations/high-availability": "operations/production#plan-for-high-availability",
	"operations/history":           "operations/monitoring#see-the-history-of-jobs",
	"operations/memory":            "operations/production#set-the-memory-budget",
	"operations/scaling":           "reference/capacity",
	"operations/single-sign-on":    "operations/access-control#set-up-single-sign-on",
	"operations/systemd":           "operations/install#manage-the-services",
	"operations/threat-model":      "reference/threat-model",
	"operations/tracing":           "operations/monitoring#trace-jobs",
	"operations/windows":           "operations/install#install-on-windows",
}

// movedPageURL returns the new URL of a moved page or of its Markdown source, relative to the node's root.
func movedPageURL(name string) (url string, ok bool) {
	target, ok := movedPages[pagePath(name)]
	if !ok {
		return "", false
	}

	if path.Ext(name) == ".md" {
		page, _, _ := strings.Cut(target, "#")
		target = page + ".md"
	}
	return pageURL(target), true
}
