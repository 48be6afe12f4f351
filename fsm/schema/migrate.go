package schema

import (
	"embed"
	"fmt"

	"github.com/orrery-io/orrery/api/job"
)

// Migration raises the schema from the previous version to Version.
type Migration struct {
	Version int
	SQL     string
}

//go:embed migrations
var schemaFiles embed.FS

// Migrations returns the migrations of this build, in order.
func Migrations() []Migration {
	var migrations []Migration
	for version := 1; ; version++ {
		text, err := schemaFiles.ReadFile(fmt.Sprintf("migrations/%04d.sql", version))
		if err != nil {
			return migrations // no more migrations
		}
		migrations = append(migrations, Migration{version, string(text)})
	}
}

// NewestSupportedVersion is the highest schema version that this build supports. Once every node
// has supported a version for an hour, the leader migrates the cluster to that version.
var NewestSupportedVersion = LastVersionOf(Migrations())

// LastVersionOf returns the version of the last migration in list.
func LastVersionOf(list []Migration) int { return list[len(list)-1].Version }

// ApplicationID identifies a SQLite file as Orrery's. It spells "Orry".
const ApplicationID = 0x4f727279

// Migrate runs the migrations that upgrade the schema from one version to another. The exec
// function must run SQL in the caller's transaction.
func Migrate(exec func(string) error, migrations []Migration, from, to int) error {
	for _, m := range migrations {
		if m.Version <= from || m.Version > to {
			continue
		}
		if err := exec(m.SQL); err != nil {
			return fmt.Errorf("migrate schema to version %d: %w", m.Version, err)
		}
	}
	return exec(fmt.Sprintf("PRAGMA user_version = %d", to))
}

// NewSchemaTooNewError returns the error for a database or Migrate command whose schema version is
// newer than this build supports.
func NewSchemaTooNewError(have, known int) error {
	return job.Errorf(job.Unavailable, "schema_too_new",
		"the database has schema version %d, but this version of Orrery supports only up to %d; "+
			"start this node with the version that wrote it, or a newer one", have, known)
}
