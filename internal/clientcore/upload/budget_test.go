package upload

import (
	"context"
	"testing"
	"testing/synctest"
	"time"
)

func TestBudgetAdmitsTransfersBySize(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for size, want := range map[int64]int{1: 32, 40: 16, 160: 4, 1 << 40: 4, -1: 4} {
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			budget, admitted := NewBudget(640, 4, 32), 0
			for ; admitted <= want; admitted++ {
				if _, err := budget.Take(ctx, size); err != nil {
					break
				}
			}
			cancel()
			if admitted != want {
				t.Errorf("%d transfers of %d bytes go on at once, want %d", admitted, size, want)
			}
		}
	})
}
