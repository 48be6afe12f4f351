package schema

import "testing"

func TestMigrationsAreInOrder(t *testing.T) {
	t.Parallel()
	for i, m := range Migrations() {
		if m.Version != i+1 {
			t.Errorf("migration %d has version %d", i, m.Version)
		}
	}
}
