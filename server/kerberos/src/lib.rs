//! Kerberos for clients.
