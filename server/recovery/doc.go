// Package recovery turns the data directory of one stopped node into a new cluster. It implements
// `orrery cluster recover`, for a cluster that has permanently lost its majority.
//
// Open inspects the directory and selects the most recent usable database and log. It also
// considers databases and logs that were quarantined. Recovery.Run moves the selected files into
// place and rewrites the membership with cluster.Recover.
//
// With Config.Backup, the database comes from a backup instead (rebuild.go). The rest of the code
// is in recovery.go. The tests are in the server package, because they start the recovered node.
package recovery
