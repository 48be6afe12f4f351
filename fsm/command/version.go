package command

// VersionGated is implemented by commands that have fields that are newer than the command itself.
// Such a field must not be set until the cluster has migrated to the schema version that added it.
// An older node would ignore the field, and its state would diverge.
type VersionGated interface {
	Command
	// MinSchemaVersion returns the schema version required by the fields that are set in the
	// command. It returns zero if the command uses no newer fields.
	MinSchemaVersion() int
}

// MinSchemaVersion returns the lowest schema version that supports c's kind and all fields that are
// set in c.
func MinSchemaVersion(c Command) int {
	minVersion := c.Kind().MinSchemaVersion()
	if gated, ok := c.(VersionGated); ok {
		minVersion = max(minVersion, gated.MinSchemaVersion())
	}
	return minVersion
}
