//go:build ignore

// Cluster-plan makes processtest.PrepareCluster available to tests and scripts that are not written
// in Go. It prepares a cluster of SIZE nodes in the existing directory DIR, without starting them.
//
//	go run scripts/lib/cluster-plan.go PROGRAM DIR SIZE
//
// It prints one line per node: the node's URL, and then the arguments that start or restart the
// node with PROGRAM, the orrery binary. The values are separated by tabs.
package main

import (
	"context"
	"fmt"
	"log"
	"os"
	"strconv"
	"strings"

	"github.com/orrery-io/orrery/internal/testing/processtest"
)

func main() {
	log.SetFlags(0)
	if len(os.Args) != 4 {
		log.Fatal("usage: go run scripts/lib/cluster-plan.go PROGRAM DIR SIZE")
	}
	size, err := strconv.Atoi(os.Args[3])
	if err != nil || size < 1 {
		log.Fatalf("cluster-plan: SIZE is %q; it must be a positive integer", os.Args[3])
	}

	nodes, err := processtest.PrepareCluster(context.Background(), os.Args[1], os.Args[2], size)
	if err != nil {
		log.Fatalf("cluster-plan: %s", err)
	}
	for _, node := range nodes {
		fmt.Printf("%s\t%s\n", node.URL, strings.Join(node.Args, "\t"))
	}
}
