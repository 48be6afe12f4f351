// Package detector is the leader service that applies the rules of package failures to the results that
// the state machine counts. It replaces those results with a summary, which holds the usual failure
// rates, the known errors and the open incidents.
//
// The service keeps no state in memory, so a failover neither loses nor repeats a result. See
// docs/decisions/0052-detection-outside-apply.md.
package detector
