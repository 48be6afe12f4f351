package memory

import (
	"testing"
	"testing/synctest"

	"github.com/orrery-io/orrery/internal/share"
)

func TestAccountsDivideAPool(t *testing.T) {
	t.Parallel()
	p := NewPool("p", 32<<20)
	for _, step := range []struct {
		tenant  share.Tenant
		wantMiB int
	}{
		{share.Tenant{Name: "a", Limited: true}, 16},
		{share.Tenant{Name: "b", Limited: true}, 8},
		{share.Tenant{Name: "unlimited"}, 8},
		{share.Tenant{Name: "c", Limited: true}, 0},
		{share.Tenant{Name: "admin", Admin: true}, 4},
	} {
		got := 0
		for got < 100 && p.For(step.tenant).TryAcquire(1<<20) {
			got++
		}
		if got != step.wantMiB {
			t.Errorf("%s acquired %d MiB, want %d", step.tenant.Name, got, step.wantMiB)
		}
	}
}

func TestOneRequestMayExceedTheShare(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		a := NewPool("p", 40).For(share.Tenant{Name: "a", Limited: true})
		if !a.TryAcquire(1) || !a.TryAcquire(16) || !a.Holding(16).TryAcquire(16) {
			t.Fatal("a large request did not fit next to a small one")
		}
		second := make(chan error, 1)
		go func() { second <- a.AcquireWait(t.Context(), 1) }()
		if synctest.Wait(); len(second) > 0 {
			t.Fatal("a further request fit although the tenant is above its share")
		}
		a.Release(32)
		if err := <-second; err != nil {
			t.Error(err)
		}
	})
}
