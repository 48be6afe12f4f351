package job

// MaxStoredOutputBytes is how much of a job's latest JSON output the cluster stores. Each value counts with
// one more byte, for the newline that follows it.
const MaxStoredOutputBytes = 1 << 20
