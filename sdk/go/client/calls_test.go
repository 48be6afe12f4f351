package client_test

import (
	"net/http"
	"strings"
	"testing"

	"github.com/orrery-io/orrery/internal/shared/nettest"
	"github.com/orrery-io/orrery/sdk/go/client"
)

func TestSentBytesReplaceMissingResult(t *testing.T) {
	node := nettest.StartServer(t, respondWith(http.StatusOK, `{"agent":"a","data_bytes":"MQ=="}
{"agent":"b","data_bytes":"Mg=="}
{"agent":"a","data_bytes":"Mw=="}
{"agent":"a","reply":{"outcome":"completed"}}
{"agent":"b","reply":{"outcome":"completed","result":7}}
{"end":{}}`))
	c, err := client.New(client.Config{Addrs: []string{node.URL}, HTTP: node.Client()})
	if err != nil {
		t.Fatal(err)
	}
	all, err := client.Broadcast[[]byte](t.Context(), c, "x", nil, client.CallOptions{})
	if err != nil || string(all.Results["a"]) != "13" || string(all.Results["b"]) != "7" {
		t.Errorf("Broadcast: got %q, %v; want 13 and 7", all.Results, err)
	}
	one, err := client.Invoke[[]byte](t.Context(), c, "x", nil, client.CallOptions{Input: strings.NewReader("")})
	if err != nil || string(one) != "13" {
		t.Errorf("Invoke: got %q, %v; want 13", one, err)
	}
}
