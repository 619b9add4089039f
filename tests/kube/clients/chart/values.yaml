replicas: 1
text: welcome
service: true
