// Package adminpb holds the messages of the admin API behind the command line (admin.proto).
package adminpb
