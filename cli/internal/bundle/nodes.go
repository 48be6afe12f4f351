package bundle

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net/http"
	"slices"
	"strings"
	"sync"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/internal/shared/trust"
)

// maxResponseBytes limits each response. A larger one is reported as missing.
const maxResponseBytes = 16 << 20

// Cluster specifies how to reach the nodes.
type Cluster struct {
	// Addrs holds the base URLs that the user specified.
	Addrs []string
	Token string
	// Insecure allows sending Token over plain HTTP to other machines.
	Insecure bool
	// HTTP must have a timeout.
	HTTP *http.Client
}

// AddNodes collects from the nodes at cluster.Addrs, and then from the other members that those nodes list.
// It records failures in b.Missing.
func (b *Bundle) AddNodes(ctx context.Context, cluster Cluster) {
	members := b.addNodesAt(ctx, cluster, cluster.Addrs)

	var discovered []string
	for _, id := range slices.Sorted(maps.Keys(members)) {
		addr := members[id]
		wasQueried := b.hasNode(id) || slices.Contains(cluster.Addrs, addr)
		if !wasQueried && cluster.mayContact(addr) {
			discovered = append(discovered, addr)
		}
	}
	b.addNodesAt(ctx, cluster, discovered)

	for _, id := range slices.Sorted(maps.Keys(members)) {
		if !b.hasNode(id) {
			b.addMissing(id, "member not reached", "if the node is running, add its address to --addr")
		}
	}
}

func (b *Bundle) addMissing(source, reason, detail string) {
	b.Missing = append(b.Missing, Missing{Source: source, Reason: reason, Detail: detail})
}

// mayContact reports whether the token may be sent to an advertised address. If any address in c.Addrs
// uses HTTPS, the advertised address must too.
func (c Cluster) mayContact(addr string) bool {
	isHTTPS := func(addr string) bool { return trust.RequireHTTPS(addr) == nil }
	switch {
	case addr == "", strings.ContainsAny(addr, "@?#"): // a base URL has no user name, query or fragment
		return false
	case slices.ContainsFunc(c.Addrs, isHTTPS):
		return isHTTPS(addr)
	}
	return c.Token == "" || c.Insecure || trust.RejectRemotePlaintext(addr) == nil
}

func (b *Bundle) hasNode(id string) bool {
	return slices.Contains(slices.Collect(maps.Values(b.Nodes)), id)
}

// addNodesAt adds the files of the nodes at addrs to the bundle. It sends all requests concurrently, so that
// hung nodes cost only one timeout. It returns the advertised address of each member that those nodes
// list, by ID. The address is empty if no node reported it.
func (b *Bundle) addNodesAt(ctx context.Context, cluster Cluster, addrs []string) map[string]string {
	endpoints := [...]struct {
		path, file string
		filter     func([]byte) ([]byte, error)
	}{
		{"/v1/cluster", "cluster.json", clusterFields.filterJSON},
		{"/v1/health", "health.json", healthFields.filterJSON},
		{"/v1/settings", "settings.json", settingsFields.filterJSON},
		{"/metrics", "metrics.txt", b.aliases.filterMetrics},
	}

	responses := make([][len(endpoints)]response, len(addrs))
	var requests sync.WaitGroup
	for i, addr := range addrs {
		for j, endpoint := range endpoints {
			requests.Go(func() { responses[i][j] = cluster.get(ctx, addr+endpoint.path) })
		}
	}
	requests.Wait()

	members := map[string]string{}
	for i, addr := range addrs {
		clusterResponse := responses[i][0] // from /v1/cluster
		isReachable := slices.ContainsFunc(responses[i][:], func(r response) bool { return r.failure == "" })
		if !isReachable {
			b.addMissing(addr, clusterResponse.failure, clusterResponse.detail)
			continue
		}

		var info api.ClusterInfo
		_ = json.Unmarshal(clusterResponse.body, &info) // the loop below reports an invalid response
		for _, member := range info.Members {
			if members[member.ID] == "" {
				members[member.ID] = strings.TrimRight(member.HTTP, "/")
			}
		}

		dir := fmt.Sprintf("node-%d", len(b.Nodes)+1)
		for j, endpoint := range endpoints {
			resp := responses[i][j]
			if resp.failure != "" {
				b.addMissing(addr+endpoint.path, resp.failure, resp.detail)
				continue
			}
			data, err := endpoint.filter(resp.body)
			if err != nil {
				b.addMissing(addr+endpoint.path, "invalid response", err.Error())
				continue
			}

			b.Nodes[dir] = info.Node
			b.files = append(b.files, file{name: dir + "/" + endpoint.file, data: data})
		}
	}
	return members
}

// response holds either a body, or the Reason and Detail of a Missing entry.
type response struct {
	body            []byte
	failure, detail string
}

// get sends one request. Unlike the SDK's client, it never retries or fails over to another node.
func (c Cluster) get(ctx context.Context, url string) response {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return response{failure: "invalid address", detail: err.Error()}
	}
	if c.Token != "" {
		req.Header.Set("Authorization", "Bearer "+c.Token)
	}

	resp, err := c.HTTP.Do(req)
	if err != nil {
		if text, hint := trust.ExplainTLSError(url, err); text != "" {
			return response{failure: "TLS error", detail: text + "; " + hint}
		}
		return response{failure: "no response", detail: err.Error()}
	}
	defer resp.Body.Close()

	body, err := io.ReadAll(http.MaxBytesReader(nil, resp.Body, maxResponseBytes))
	if err != nil {
		return response{failure: "incomplete response", detail: err.Error()}
	}
	if resp.StatusCode != http.StatusOK {
		problem := struct{ Detail string }{http.StatusText(resp.StatusCode)}
		_ = json.Unmarshal(body, &problem) // a proxy's error may not be JSON
		return response{failure: fmt.Sprintf("HTTP %d", resp.StatusCode), detail: problem.Detail}
	}
	return response{body: body}
}
