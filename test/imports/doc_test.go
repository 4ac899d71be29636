// Package imports tests quorate import against real ActiveMQ brokers. The tests need Java and Maven, and run
// with `make test-import` and `make bench-import`.
package imports
