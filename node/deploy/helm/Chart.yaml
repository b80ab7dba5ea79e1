apiVersion: v2
name: reckoner
description: A Reckoner cluster, which turns usage into bills
version: 0.4.0
appVersion: 0.4.0
