package schema

import (
	"embed"
	"fmt"

	"github.com/orrery-io/orrery/api/job"
)

// Migration brings the schema from the version before it to version.
//
// A database is made with version 1. Later versions are reached by a Migrate
// command, so that every node changes its schema at the same log entry; a program
// works with the schemas of its own and the version before.
type Migration struct {
	Version int
	SQL     string
}

//go:embed migrations
var schemaFiles embed.FS

// Migrations are all that this program knows, in order, without gaps: the files of the
// folder schema.
func Migrations() []Migration {
	var list []Migration
	for version := 1; ; version++ {
		text, err := schemaFiles.ReadFile(fmt.Sprintf("migrations/%04d.sql", version))
		if err != nil {
			return list // that was the last one
		}
		list = append(list, Migration{version, string(text)})
	}
}

// Newest is the schema version that this program writes; a new cluster
// begins with it, and a Migrate command brings an older one there.
var Newest = LastVersion(Migrations())

// LastVersion is the highest version that a list of migrations reaches.
func LastVersion(list []Migration) int { return list[len(list)-1].Version }

// ApplicationID marks a SQLite file as ours ("Orry"), so that somebody else's is
// not written to.
const ApplicationID = 0x4f727279

// Migrate runs the migrations after version from up to and including to. exec
// runs SQL in the transaction that they belong to.
func Migrate(exec func(string) error, list []Migration, from, to int) error {
	for _, m := range list {
		if m.Version <= from || m.Version > to {
			continue
		}
		if err := exec(m.SQL); err != nil {
			return fmt.Errorf("migrate schema to version %d: %w", m.Version, err)
		}
	}
	return exec(fmt.Sprintf("PRAGMA user_version = %d", to))
}

// ErrTooNew is for a database, or a Migrate command, of a newer program.
func ErrTooNew(have, know int) error {
	return job.Errorf(job.Unavailable, "schema_too_new",
		"the database has schema version %d and this program knows only up to %d; start this node with the version of Orrery that wrote it, or a newer one", have, know)
}
