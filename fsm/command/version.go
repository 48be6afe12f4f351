package command

// Versioned is implemented by commands that may have fields which came later than their kind. A
// node of a version before would pass over them, and its rows would differ from then on.
type Versioned interface {
	Command
	// MinSchemaVersion is the first version of the schema with which every node knows the fields that
	// the command has; zero when all are as old as its kind.
	MinSchemaVersion() int
}

// MinSchemaVersion is the first version of the schema with which every node knows all of a command.
func MinSchemaVersion(c Command) int {
	minVersion := c.Kind().MinSchemaVersion()
	if x, ok := c.(Versioned); ok {
		minVersion = max(minVersion, x.MinSchemaVersion())
	}
	return minVersion
}

func schemaVersionIf(newer bool, schema int) int {
	if newer {
		return schema
	}
	return 0
}
