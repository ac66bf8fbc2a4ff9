package protocol

import (
	"slices"
)

// AdditiveOrders returns the orders that only add a replica, and fail if the DataNode holds other content
// under its ID. A leader whose history may have been rolled back is trusted with no others.
func AdditiveOrders(all []Order) []Order {
	return slices.DeleteFunc(slices.Clone(all), func(o Order) bool {
		return o.Kind != OrderCopy && o.Kind != OrderReconstruct
	})
}
