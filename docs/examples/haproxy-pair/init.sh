#!/bin/sh
baton init --cluster edge --instance 1 --service 3306,3307 --check http://127.0.0.1:8404/health \
  --data lb1=10.77.0.21 --data lb2=10.77.0.22 \
  --witness db1=10.77.0.11 --witness db2=10.77.0.12 --witness db3=10.77.0.13 \
  --address 10.77.0.60@eth0
