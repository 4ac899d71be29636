package queue

import (
	"cmp"
	"slices"
)

// Consumers and views are kept in lists in the order of their arrival. An element is found by binary
// search and removed in place, so that tens of thousands of consumers can leave in a short time.

func byArrival(a, b *Consumer) int { return cmp.Compare(a.arrival, b.arrival) }

func byMembership(a, b *Consumer) int { return cmp.Compare(a.membership, b.membership) }

func byPrecedence(a, b *Consumer) int {
	if a.Priority == b.Priority && a.incumbent != b.incumbent {
		if a.incumbent {
			return -1
		}
		return 1
	}
	return cmp.Or(cmp.Compare(b.Priority, a.Priority), byArrival(a, b))
}

func byCreation(a, b *view) int { return cmp.Compare(a.number, b.number) }

// removeSorted removes x from a sorted list. It returns the list and the former index of x, or -1.
func removeSorted[T any](list []*T, x *T, order func(a, b *T) int) ([]*T, int) {
	i, found := slices.BinarySearchFunc(list, x, order)
	if !found || list[i] != x {
		return list, -1
	}
	if i >= len(list)/2 {
		return slices.Delete(list, i, i+1), i
	}
	copy(list[1:], list[:i]) // shift the elements before i, because there are fewer of them than after i
	list[0] = nil
	return list[1:], i
}
