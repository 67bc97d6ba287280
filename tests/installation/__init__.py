"""Programs that install minikafka as users do, and try it."""
