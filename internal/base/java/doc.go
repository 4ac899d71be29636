// Package java reads the formats that ActiveMQ takes from Java: property files and regular expressions.
package java
