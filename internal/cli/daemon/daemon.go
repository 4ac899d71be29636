// Package daemon manages the operating system process of a node: its PID file, its log files, its
// notifications to systemd, its priority, and restarting it in place. It also finds the process of a
// running node, for the commands that stop it.
package daemon
