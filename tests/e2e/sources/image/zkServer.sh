#!/bin/bash
# Runs Apache's server with $ZOOCFGDIR/zoo.cfg.
exec java $JVMFLAGS org.apache.zookeeper.server.quorum.QuorumPeerMain "${ZOOCFGDIR:-/conf}/zoo.cfg"
