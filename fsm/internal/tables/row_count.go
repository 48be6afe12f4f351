package tables

import "github.com/orrery-io/orrery/internal/model"

// RowCount counts, by namespace, rows whose total number is limited. The zero value is empty.
type RowCount struct {
	Total       int
	byNamespace map[string]int
}

// Add adds n rows to a namespace. n may be negative.
func (c *RowCount) Add(namespace string, n int) {
	if c.byNamespace == nil {
		c.byNamespace = make(map[string]int)
	}
	c.Total += n
	if c.byNamespace[namespace] += n; c.byNamespace[namespace] == 0 {
		delete(c.byNamespace, namespace)
	}
}

// RowShare returns how many rows a namespace has, and how many it may have if the cluster may have
// clusterLimit. If there are several namespaces, each is allowed its model.DefaultShare.
func (s *Set) RowShare(c *RowCount, namespace string, clusterLimit int) (used, allowed int) {
	used = c.byNamespace[namespace]
	others := c.Total - used
	allowed = clusterLimit - others
	if s.HasSeveralNamespaces() {
		allowed = min(allowed, int(model.DefaultShare(int64(clusterLimit), int64(others))))
	}
	return used, allowed
}
