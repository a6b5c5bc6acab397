apiVersion: v2
name: shop
description: An application for the test image, with an allow-list for its Deployment and one for its hook
version: 0.1.0
