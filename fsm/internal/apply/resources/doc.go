// Package resources applies the commands for the resources that no other package of apply depends on.
//
//   - cluster.go, settings.go: the cluster's ID, version and settings
//   - namespace.go, queue.go: namespaces and queues
//   - secret.go, artifact.go, alert.go, channel.go: one resource each
package resources
